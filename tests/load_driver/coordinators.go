// The loads on the coordinators of groups and transactions: commit and txn.
package main

import (
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	recordsPerTransaction = 3
	// Shorter than the client's defaults, so that the cluster sets the pace of transactions.
	retryAfter = 10 * time.Millisecond
)

// together runs count copies of work, and waits for them.
func together(count int, work func(index int)) {
	var running sync.WaitGroup
	for index := range count {
		running.Go(func() { work(index) })
	}
	running.Wait()
}

func commitOffsets() figures {
	createTopic(*topic, *partitions)
	client := connect()
	defer client.Close()
	id := describeTopic(client).TopicID
	commit := func(group int, offset int64) error {
		partition := kmsg.NewOffsetCommitRequestTopicPartition()
		partition.Partition, partition.Offset = int32(offset%int64(*partitions)), offset
		request := kmsg.NewPtrOffsetCommitRequest()
		request.Group = fmt.Sprint("g", group)
		request.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: *topic, TopicID: id, Partitions: []kmsg.OffsetCommitRequestTopicPartition{partition}}}
		response, err := request.RequestWith(ctx, client)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode)
	}
	// Kafka creates its topic of offsets at the first commit.
	together(*groups, func(group int) { await("the first commit", func() error { return commit(group, 0) }) })
	w := openWindow(time.Now())
	together(*groups, func(group int) {
		for offset := int64(1); !w.isOver(); offset++ {
			sent := time.Now()
			must("committing an offset", commit(group, offset))
			w.count(sent, time.Since(sent))
		}
	})
	return w.summary()
}

// newTransactionalProducer returns once the producer has its id.
func newTransactionalProducer(name string, number int, options ...kgo.Opt) *kgo.Client {
	options = append(options, kgo.TransactionalID(fmt.Sprint("bench-", number)), kgo.DefaultProduceTopic(name), kgo.ProducerLinger(0),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.RetryBackoffFn(func(int) time.Duration { return retryAfter }), kgo.ConcurrentTransactionsBackoff(retryAfter))
	producer := connect(options...)
	// Kafka creates its topic of transactions at the first request.
	await("getting a producer id", func() error {
		_, _, err := producer.ProducerID(ctx)
		return err
	})
	return producer
}

func transact(producer *kgo.Client, records []*kgo.Record, end kgo.TransactionEndTry) {
	must("beginning a transaction", producer.BeginTransaction())
	must("writing in a transaction", producer.ProduceSync(ctx, records...).FirstErr())
	must("ending a transaction", producer.EndTransaction(ctx, end))
}

func commitTransactions() figures {
	createTopic(*topic, *partitions)
	producers := make([]*kgo.Client, *clients)
	commit := func(number, index int) {
		records := make([]*kgo.Record, recordsPerTransaction)
		for nth := range records {
			records[nth] = &kgo.Record{Partition: int32((number + index + nth) % *partitions), Value: valueOf(index)}
		}
		transact(producers[number], records, kgo.TryCommit)
	}
	// A first transaction may take longer than the whole warm-up.
	together(*clients, func(number int) {
		producers[number] = newTransactionalProducer(*topic, number)
		commit(number, 0)
	})
	w := openWindow(time.Now())
	together(*clients, func(number int) {
		defer producers[number].Close()
		for index := 1; !w.isOver(); index++ {
			begun := time.Now()
			commit(number, index)
			w.count(time.Now(), time.Since(begun))
		}
	})
	// After a retriable error, the client may wait five seconds for metadata. A Kafka that has just started causes many.
	if len(w.latencies) == 0 {
		return figures{"per_second": 0}
	}
	return w.summary()
}
