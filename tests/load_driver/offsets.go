// The loads on the table of committed offsets: store-offsets, commit-all and check-offsets.
package main

import (
	"fmt"
	"log"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

const (
	offsetClients    = 16
	callersPerClient = 16
	// The groups start at so many different offsets.
	startOffsets = 100
	// The logs have records for so many rounds of commitAll.
	laterRounds = 100
)

// storedGroups commits and reads the offsets of the groups that -groups counts.
type storedGroups struct {
	clients []*kgo.Client
}

func connectGroups() storedGroups {
	var stored storedGroups
	// These versions have no topic ids. Otherwise the client asks for metadata after every read, which takes most of the time.
	versions := kversion.Stable()
	for _, key := range []kmsg.Key{kmsg.Metadata, kmsg.OffsetCommit, kmsg.OffsetFetch} {
		versions.SetMaxKeyVersion(key.Int16(), 9)
	}
	for number := range offsetClients {
		stored.clients = append(stored.clients, connect(kgo.MaxVersions(versions), kgo.ClientID(fmt.Sprint("offsets-", number))))
	}
	return stored
}

func groupName(group int) string {
	return fmt.Sprintf("stored-%07d", group)
}

func offsetOf(group int, partition int32, round int) int64 {
	return int64((group+int(partition))%startOffsets + round)
}

// commit sets a group's offset in every partition. Each round uses another client, so that Waymark cannot fold their history.
func (s storedGroups) commit(group, round int) error {
	wanted := kmsg.OffsetCommitRequestTopic{Topic: *topic}
	for index := range int32(*partitions) {
		partition := kmsg.NewOffsetCommitRequestTopicPartition()
		partition.Partition, partition.Offset = index, offsetOf(group, index, round)
		wanted.Partitions = append(wanted.Partitions, partition)
	}
	request := kmsg.NewPtrOffsetCommitRequest()
	request.Group, request.Topics = groupName(group), []kmsg.OffsetCommitRequestTopic{wanted}
	response, err := request.RequestWith(ctx, s.clients[(group+round)%offsetClients])
	if err != nil {
		return err
	}
	for _, partition := range response.Topics[0].Partitions {
		if err := kerr.ErrorForCode(partition.ErrorCode); err != nil {
			return err
		}
	}
	return nil
}

// check returns the error of a read that fails. An offset that is wrong or missing ends the program.
func (s storedGroups) check(group, round int) error {
	wanted := kmsg.OffsetFetchRequestGroupTopic{Topic: *topic}
	for index := range int32(*partitions) {
		wanted.Partitions = append(wanted.Partitions, index)
	}
	request := kmsg.NewPtrOffsetFetchRequest()
	request.Groups = []kmsg.OffsetFetchRequestGroup{{Group: groupName(group), MemberEpoch: -1, Topics: []kmsg.OffsetFetchRequestGroupTopic{wanted}}}
	response, err := request.RequestWith(ctx, s.clients[group%offsetClients])
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(response.Groups[0].ErrorCode); err != nil {
		return err
	}
	right := 0
	for _, found := range response.Groups[0].Topics {
		for _, partition := range found.Partitions {
			if partition.Offset == offsetOf(group, partition.Partition, round) {
				right++
			}
		}
	}
	if right != *partitions {
		log.Fatalf("only %d of the %d offsets of %s are those of its last commit", right, *partitions, groupName(group))
	}
	return nil
}

// forEachGroup calls work once for each group, with many calls in flight, and counts the calls that fail.
func forEachGroup(work func(group int) error) figures {
	var next atomic.Int64
	var lock sync.Mutex
	var slowest time.Duration
	failed, start := 0, time.Now()
	together(offsetClients*callersPerClient, func(int) {
		for group := int(next.Add(1) - 1); group < *groups; group = int(next.Add(1) - 1) {
			began := time.Now()
			err := work(group)
			lock.Lock()
			slowest = max(slowest, time.Since(began))
			if err != nil {
				failed++
				log.Printf("%s, after %v: %v", groupName(group), time.Since(start), err)
			}
			lock.Unlock()
		}
	})
	return figures{"per_second": float64(*groups) / time.Since(start).Seconds(), "max_ms": milliseconds(slowest), "failed": float64(failed)}
}

// fillLogs writes a record for every offset that the groups will commit, because Waymark reports offsets beyond the end of a log.
func fillLogs() {
	producer := connect(kgo.DefaultProduceTopic(*topic), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer producer.Close()
	for partition := range int32(*partitions) {
		for range startOffsets + *rounds + laterRounds {
			producer.Produce(ctx, &kgo.Record{Partition: partition}, func(_ *kgo.Record, err error) { must("writing a record", err) })
		}
	}
	must("writing the last records", producer.Flush(ctx))
}

// storeOffsets returns the figures of the last round, with the failures of all rounds.
func storeOffsets() (last figures) {
	createTopic(*topic, *partitions)
	fillLogs()
	stored := connectGroups()
	// Kafka creates its topic of offsets at the first commit.
	await("the first commit", func() error { return stored.commit(0, 0) })
	failed := 0.0
	for round := 1; round <= *rounds; round++ {
		last = forEachGroup(func(group int) error { return stored.commit(group, round) })
		failed += last["failed"]
	}
	last["failed"] = failed
	return last
}

// commitAll continues the rounds of storeOffsets. It ends with the offsets that it began with, which checkOffsets expects.
func commitAll() figures {
	stored, start := connectGroups(), time.Now()
	w := openWindow(start)
	together(*groups, func(group int) {
		due := start.Add(*interval * time.Duration(group) / time.Duration(*groups))
		for round := *rounds + 1; due.Before(w.end); round, due = round+1, due.Add(*interval) {
			time.Sleep(time.Until(due))
			must("committing offsets", stored.commit(group, round))
			w.count(due, time.Since(due))
		}
		time.Sleep(time.Until(due))
		must("committing offsets", stored.commit(group, *rounds))
	})
	return w.summary()
}

func checkOffsets() figures {
	stored := connectGroups()
	return forEachGroup(func(group int) error { return stored.check(group, *rounds) })
}
