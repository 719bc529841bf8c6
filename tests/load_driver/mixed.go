// The load of the long run: a stream with retention and readers, a compacted table, and transactions, each with its checks.
package main

import (
	"encoding/binary"
	"fmt"
	"log"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// The table and the transactions have these partitions and segments.
	smallPartitions = recordsPerTransaction
	smallSegments   = "segment.bytes=1048576"
	tableKeys       = 3000
	tableRate       = 500
	// For each producer.
	transactionRate = 2
	abortEvery      = 10
)

// A mix has the counts of the long run's load.
type mix struct {
	start, end                        time.Time
	written, read, updated, committed atomic.Int64
}

func runMixed() figures {
	stream, table, ledger := *topic, *topic+"-compacted", *topic+"-transactions"
	createTopic(stream, *partitions, fmt.Sprint("retention.bytes=", *retained), fmt.Sprint("segment.bytes=", *retained/4))
	createTopic(table, smallPartitions, "cleanup.policy=compact", smallSegments)
	createTopic(ledger, smallPartitions, "retention.bytes=4194304", smallSegments)
	m := &mix{start: time.Now()}
	m.end = m.start.Add(countedTime())
	var running sync.WaitGroup
	running.Go(func() { m.runStream(stream) })
	running.Go(func() { m.runTable(table) })
	running.Go(func() { m.runTransactions(ledger) })
	m.reportRates()
	running.Wait()
	return figures{"records": float64(m.written.Load()), "updates": float64(m.updated.Load()), "transactions": float64(m.committed.Load())}
}

// reportRates prints a line for each interval until the end.
func (m *mix) reportRates() {
	megabytes := float64(*valueBytes) / 1e6
	totals := func() figures {
		return figures{
			"written_mb_per_second":   float64(m.written.Load()) * megabytes,
			"read_mb_per_second":      float64(m.read.Load()) * megabytes,
			"updates_per_second":      float64(m.updated.Load()),
			"transactions_per_second": float64(m.committed.Load()),
		}
	}
	before, then := figures{}, m.start
	for due := m.start.Add(*interval); !due.After(m.end); due = due.Add(*interval) {
		time.Sleep(time.Until(due))
		after, now := totals(), time.Now()
		line := figures{"second": due.Sub(m.start).Seconds()}
		for name, total := range after {
			line[name] = (total - before[name]) / now.Sub(then).Seconds()
		}
		report(line)
		before, then = after, now
	}
}

// runStream gives each record its offset as its key, so a reader notices a lost or repeated write as well as a faulty read.
func (m *mix) runStream(name string) {
	for range *readers {
		next := make([]int64, *partitions)
		go follow(newReader(name, kgo.NewOffset().AtStart()), func(record *kgo.Record, _ time.Time) {
			expected, key := next[record.Partition], int64(binary.BigEndian.Uint64(record.Key))
			if record.Offset != expected || key != expected {
				log.Fatalf("partition %d of %s: expected offset %d, but got record %d at offset %d", record.Partition, name, expected, key, record.Offset)
			}
			next[record.Partition]++
			m.read.Add(1)
		})
	}
	producer := newProducer(name)
	m.paceUntilEnd(*rate, func(index int) {
		key := binary.BigEndian.AppendUint64(nil, uint64(index / *partitions))
		producer.Produce(ctx, &kgo.Record{Partition: int32(index % *partitions), Key: key, Value: valueOf(index)}, counting(&m.written))
	})
	must("writing the last records", producer.Flush(ctx))
	awaitCount(name, &m.read, m.written.Load()*int64(*readers))
	if sumOfOffsets(name, *partitions, logStart) == 0 {
		log.Fatalf("retention has removed nothing from %s", name)
	}
}

// paceUntilEnd drops what a slow cluster has left unsent at the end.
func (m *mix) paceUntilEnd(perSecond int, send func(index int)) {
	pace(m.start, m.end, perSecond, func(index int, _ time.Time) {
		if time.Now().Before(m.end) {
			send(index)
		}
	})
}

func counting(count *atomic.Int64) func(*kgo.Record, error) {
	return func(_ *kgo.Record, err error) {
		must("writing a record", err)
		count.Add(1)
	}
}

// runTable updates the keys in turn. At the end, the topic must have the last value of each, and fewer records than were written.
func (m *mix) runTable(name string) {
	producer := newProducer(name)
	latest := map[string]uint64{}
	m.paceUntilEnd(tableRate, func(index int) {
		key := index % tableKeys
		record := &kgo.Record{Partition: int32(key % smallPartitions), Key: fmt.Append(nil, "key-", key), Value: slices.Clone(valueOf(index))}
		binary.BigEndian.PutUint64(record.Value, uint64(index))
		latest[string(record.Key)] = uint64(index)
		producer.Produce(ctx, record, counting(&m.updated))
	})
	must("writing the last updates", producer.Flush(ctx))
	reader := newReader(name, kgo.NewOffset().AtStart())
	defer reader.Close()
	var left int64
	for len(latest) > 0 {
		fetches := poll(reader, longestSilence)
		if fetches.NumRecords() == 0 {
			log.Fatalf("%s lacks the last value of %d keys", name, len(latest))
		}
		fetches.EachRecord(func(record *kgo.Record) {
			left++
			last, isAwaited := latest[string(record.Key)]
			if !isAwaited {
				log.Fatalf("%s has a record of %s after its last value", name, record.Key)
			}
			if binary.BigEndian.Uint64(record.Value) == last {
				delete(latest, string(record.Key))
			}
		})
	}
	if left >= m.updated.Load() {
		log.Fatalf("compaction has removed nothing from %s", name)
	}
}

func isAborted(transaction uint64) bool {
	return transaction%abortEvery == abortEvery-1
}

// runTransactions writes each transaction to every partition, where a reader must see exactly the committed ones, in order.
func (m *mix) runTransactions(name string) {
	var seen atomic.Int64
	next := make([][smallPartitions]uint64, *clients)
	reader := newReader(name, kgo.NewOffset().AtStart(), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	go follow(reader, func(record *kgo.Record, _ time.Time) {
		number, transaction := binary.BigEndian.Uint64(record.Key), binary.BigEndian.Uint64(record.Key[8:])
		expected := &next[number][record.Partition]
		if isAborted(*expected) {
			*expected++
		}
		if transaction != *expected {
			log.Fatalf("partition %d of %s: expected transaction %d of producer %d, but got %d", record.Partition, name, *expected, number, transaction)
		}
		*expected++
		seen.Add(1)
	})
	together(*clients, func(number int) {
		// By default, a retry may wait five seconds for metadata, and the rate would swing with the number of retries.
		producer := newTransactionalProducer(name, number, kgo.MetadataMinAge(100*time.Millisecond))
		defer producer.Close()
		m.paceUntilEnd(transactionRate, func(index int) {
			key := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(number)), uint64(index))
			records := make([]*kgo.Record, smallPartitions)
			for partition := range records {
				records[partition] = &kgo.Record{Partition: int32(partition), Key: key, Value: valueOf(index)}
			}
			if isAborted(uint64(index)) {
				transact(producer, records, kgo.TryAbort)
			} else {
				transact(producer, records, kgo.TryCommit)
				m.committed.Add(1)
			}
		})
	})
	awaitCount(name, &seen, m.committed.Load()*smallPartitions)
}
