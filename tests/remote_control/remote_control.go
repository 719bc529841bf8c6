// Runs franz-go's clients on the commands of a chaos run. tests/harness/src/chaos/kafka/library.rs lists them.
package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	batchBytes = 1024
	mostPolled = 500
)

var (
	// Three records with this key fill a batch.
	longKey = bytes.Repeat([]byte("k"), 280)
	ctx     = context.Background()
	clients sync.Map

	acknowledgeTypes = map[string]kgo.AckStatus{"ACCEPT": kgo.AckAccept, "RELEASE": kgo.AckRelease, "REJECT": kgo.AckReject}
)

// A client is a producer, a consumer, both in a session, or a share consumer.
type client struct {
	*kgo.Client
	session         *kgo.GroupTransactSession
	isTransactional bool
	polled          []*kgo.Record
	// By partition, whether all of its acknowledgements have succeeded.
	isConfirmed sync.Map
}

func main() {
	input := bufio.NewScanner(os.Stdin)
	input.Buffer(nil, 1<<24)
	for input.Scan() {
		words := strings.Fields(input.Text())
		go func() {
			answer, err := obey(words[0], words[1], words[2:])
			if err != nil {
				fmt.Println(words[0], "failed", strings.ReplaceAll(err.Error(), "\n", " "))
			} else {
				fmt.Println(words[0], "done", strings.Join(answer, " "))
			}
		}()
	}
}

func obey(name, command string, arguments []string) ([]string, error) {
	if command == "produce" || command == "assign" || command == "join" || command == "share" {
		clients.Store(name, &client{})
	}
	found, isKnown := clients.Load(name)
	if !isKnown {
		return nil, errors.New("no such client")
	}
	c := found.(*client)
	switch command {
	case "produce":
		return nil, c.produce(arguments)
	case "assign":
		return nil, c.assign(arguments[0], arguments[1:])
	case "join":
		return nil, c.join(arguments[0], arguments[1], arguments[2:])
	case "share":
		return nil, c.share(arguments[0], arguments[1])
	case "acknowledge":
		return c.acknowledge(arguments)
	case "send":
		return c.send(arguments), nil
	case "poll":
		return c.poll(), nil
	case "begin":
		return nil, c.begin()
	case "commit":
		return nil, c.commit()
	case "abort":
		return nil, c.end(kgo.TryAbort)
	case "close":
		clients.Delete(name)
		if c.Client != nil {
			c.Close()
		}
		return nil, nil
	}
	return nil, errors.New("no such command")
}

func options(more ...kgo.Opt) []kgo.Opt {
	return append(more,
		kgo.SeedBrokers(strings.Split(os.Args[1], ",")...),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.TransactionTimeout(30*time.Second),
		kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelWarn, nil)),
	)
}

// fields splits TOPIC:PARTITION:REST.
func fields(word string) (string, int32, string) {
	parts := strings.Split(word, ":")
	return parts[0], int32(number(parts[1])), parts[2]
}

func number(text string) int64 {
	parsed, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		log.Fatal(err)
	}
	return parsed
}

func (c *client) produce(transactionalID []string) (err error) {
	// Without compression, the limit of a batch holds as it does in the other libraries.
	settings := options(kgo.ProducerBatchMaxBytes(batchBytes), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if c.isTransactional = len(transactionalID) > 0; c.isTransactional {
		settings = append(settings, kgo.TransactionalID(transactionalID[0]))
	}
	if c.Client, err = kgo.NewClient(settings...); err != nil {
		return err
	}
	_, _, err = c.ProducerID(ctx)
	return err
}

func (c *client) assign(rack string, starts []string) (err error) {
	offsets := map[string]map[int32]kgo.Offset{}
	for _, start := range starts {
		topic, partition, offset := fields(start)
		if offsets[topic] == nil {
			offsets[topic] = map[int32]kgo.Offset{}
		}
		offsets[topic][partition] = kgo.NewOffset().At(number(offset))
	}
	c.Client, err = kgo.NewClient(options(kgo.ConsumePartitions(offsets), kgo.Rack(rack))...)
	return err
}

func (c *client) join(group, topic string, transactionalID []string) (err error) {
	settings := options(
		kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(),
		kgo.SessionTimeout(10*time.Second), kgo.HeartbeatInterval(time.Second),
	)
	if c.isTransactional = len(transactionalID) > 0; !c.isTransactional {
		c.Client, err = kgo.NewClient(settings...)
		return err
	}
	if c.session, err = kgo.NewGroupTransactSession(append(settings, kgo.TransactionalID(transactionalID[0]))...); err != nil {
		return err
	}
	c.Client = c.session.Client()
	// This fences the predecessor, whose pending offsets would keep the first poll waiting.
	_, _, err = c.ProducerID(ctx)
	return err
}

func (c *client) share(group, topic string) (err error) {
	// Acknowledgements wait behind a fetch, which by default may last as long as the run's locks.
	wait := kgo.FetchMaxWait(500 * time.Millisecond)
	c.Client, err = kgo.NewClient(options(kgo.ShareGroup(group), kgo.ConsumeTopics(topic), kgo.ShareAckCallback(c.noteResults), wait)...)
	return err
}

// The acknowledgements of one partition may take several requests.
func (c *client) noteResults(_ *kgo.Client, results kgo.ShareAckResults) {
	for _, result := range results {
		partition := fmt.Sprintf("%s:%d", result.Topic, result.Partition)
		if result.Err == nil {
			c.isConfirmed.LoadOrStore(partition, true)
		} else {
			log.Print(partition, ": ", result.Err)
			c.isConfirmed.Store(partition, false)
		}
	}
}

func (c *client) acknowledge(types []string) (confirmed []string, err error) {
	c.isConfirmed.Clear()
	for position, record := range c.polled {
		record.Ack(acknowledgeTypes[types[position]])
	}
	limited, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err = c.FlushAcks(limited); err != nil {
		return nil, err
	}
	for partition, isConfirmed := range c.isConfirmed.Range {
		if isConfirmed.(bool) {
			confirmed = append(confirmed, partition.(string))
		}
	}
	return confirmed, nil
}

func (c *client) send(words []string) []string {
	outcomes := make([]string, len(words))
	var pending sync.WaitGroup
	for position, word := range words {
		topic, partition, value := fields(word)
		record := &kgo.Record{Topic: topic, Partition: partition, Value: []byte(value)}
		if c.session == nil {
			record.Key = longKey
		}
		pending.Add(1)
		c.Produce(ctx, record, func(stored *kgo.Record, err error) {
			defer pending.Done()
			outcomes[position] = strconv.FormatInt(stored.Offset, 10)
			if err != nil {
				log.Print(err)
				outcomes[position] = "failed"
			}
		})
	}
	pending.Wait()
	return outcomes
}

func (c *client) poll() (words []string) {
	brief, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	fetches := c.PollRecords(brief, mostPolled)
	fetches.EachError(func(topic string, partition int32, err error) {
		if !errors.Is(err, context.DeadlineExceeded) {
			log.Print(topic, "/", partition, ": ", err)
		}
	})
	c.polled = fetches.Records()
	for _, record := range c.polled {
		words = append(words, fmt.Sprintf("%s:%d:%d:%s", record.Topic, record.Partition, record.Offset, record.Value))
	}
	return words
}

func (c *client) begin() error {
	if c.session != nil {
		return c.session.Begin()
	}
	return c.BeginTransaction()
}

func (c *client) commit() error {
	if c.isTransactional {
		return c.end(kgo.TryCommit)
	}
	return c.CommitUncommittedOffsets(ctx)
}

// A session that does not commit returns to its committed offsets by itself.
func (c *client) end(commits kgo.TransactionEndTry) error {
	if c.session == nil {
		return c.EndTransaction(ctx, commits)
	}
	isCommitted, err := c.session.End(ctx, commits)
	if err == nil && isCommitted != bool(commits) {
		return errors.New("the session has aborted the transaction")
	}
	return err
}
