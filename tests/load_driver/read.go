// The loads with readers: read and fleet.
package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A reader that gets nothing for so long will not get the rest of its log.
const longestSilence = 10 * time.Second

func newReader(name string, from kgo.Offset, options ...kgo.Opt) *kgo.Client {
	return connect(append(options, kgo.ConsumeTopics(name), kgo.ConsumeResetOffset(from))...)
}

// poll returns no records if none come in time. Every other error is fatal.
func poll(reader *kgo.Client, within time.Duration) kgo.Fetches {
	waiting, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	fetches := reader.PollFetches(waiting)
	fetches.EachError(func(name string, partition int32, err error) {
		if !errors.Is(err, context.DeadlineExceeded) {
			log.Fatalf("reading partition %d of %s: %v", partition, name, err)
		}
	})
	return fetches
}

// follow hands on a reader's records until the program ends.
func follow(reader *kgo.Client, each func(record *kgo.Record, arrived time.Time)) {
	for {
		fetches := poll(reader, patience)
		arrived := time.Now()
		fetches.EachRecord(func(record *kgo.Record) { each(record, arrived) })
	}
}

// awaitCount waits for readers to catch up.
func awaitCount(what string, count *atomic.Int64, expected int64) {
	await("reading "+what, func() error {
		if read := count.Load(); read != expected {
			return fmt.Errorf("%d of %d have arrived", read, expected)
		}
		return nil
	})
}

// readBack counts the time from the first records to the last.
func readBack() figures {
	held := countRecords(*topic, *partitions)
	if held == 0 {
		log.Fatal("the topic has no records to read")
	}
	before := processorTime()
	reader := newReader(*topic, kgo.NewOffset().AtStart(), kgo.FetchMaxPartitionBytes(1<<20), kgo.FetchMaxBytes(50<<20))
	defer reader.Close()
	var records, bytes int64
	var first time.Time
	for records < held && (records == 0 || time.Since(first) < countedTime()) {
		fetches := poll(reader, longestSilence)
		if fetches.NumRecords() == 0 {
			log.Fatalf("only %d of the log's %d records have arrived, and none for %v", records, held, longestSilence)
		}
		if records == 0 {
			first = time.Now()
		}
		fetches.EachRecord(func(record *kgo.Record) {
			records++
			bytes += int64(len(record.Value))
		})
	}
	took := time.Since(first).Seconds()
	if records > held {
		log.Fatalf("%d records have arrived, but the first %d partitions hold %d", records, *partitions, held)
	}
	return figures{
		"records":            float64(records),
		"seconds":            took,
		"mb_per_second":      float64(bytes) / 1e6 / took,
		"cpu_seconds_per_gb": (processorTime() - before).Seconds() / (float64(bytes) / 1e9),
	}
}

// runFleet is the load of a company: many producers that each send little, and several readers at the end of the log.
func runFleet() figures {
	createTopic(*topic, *partitions)
	// The readers find the end of the log meanwhile.
	start := time.Now().Add(time.Second)
	w := openWindow(start)
	isCounted := func(due time.Time) bool { return due.After(w.begin) && due.Before(w.end) }
	var arrivals atomic.Int64
	for range *readers {
		go follow(newReader(*topic, kgo.NewOffset().AtEnd()), func(record *kgo.Record, arrived time.Time) {
			if due := start.Add(time.Duration(binary.BigEndian.Uint64(record.Value))); isCounted(due) {
				w.count(due, arrived.Sub(due))
				arrivals.Add(1)
			}
		})
	}
	producers := make([]*kgo.Client, *clients)
	for index := range producers {
		producers[index] = connect(kgo.DefaultProduceTopic(*topic), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(*linger))
	}
	var counted int64
	pace(start, w.end, *rate, func(index int, due time.Time) {
		record := &kgo.Record{Key: fmt.Append(nil, "key-", rand.IntN(distinctKeys)), Value: slices.Clone(valueOf(index))}
		binary.BigEndian.PutUint64(record.Value, uint64(due.Sub(start)))
		producers[rand.IntN(*clients)].Produce(ctx, record, mustBeWritten)
		if isCounted(due) {
			counted++
		}
	})
	for _, producer := range producers {
		must("writing the last records", producer.Flush(ctx))
	}
	awaitCount("the fleet's records", &arrivals, counted*int64(*readers))
	return w.summary()
}
