// A program on sarama: client produce ADDRESS TOPIC COUNT, client consume ADDRESS TOPIC GROUP, or client steps ADDRESS.
// The consumer leaves its group at SIGTERM. steps.rs describes the steps.
// compaction.rs describes the command read, and exactly_once.rs the command copy.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/IBM/sarama"
)

func main() {
	sarama.Logger = log.Default()
	addresses := strings.Split(os.Args[2], ",")
	switch os.Args[1] {
	case "produce":
		count, err := strconv.Atoi(os.Args[4])
		check(err)
		produce(addresses, os.Args[3], count)
	case "consume":
		consume(addresses, os.Args[3], os.Args[4])
	case "read":
		read(addresses, os.Args[3], number(os.Args[4]), strings.Split(os.Args[5], ","))
	case "copy":
		copyOnce(addresses, os.Args[3], os.Args[4], os.Args[5])
	case "steps":
		steps(addresses)
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func number(text string) int64 {
	parsed, err := strconv.ParseInt(text, 10, 64)
	check(err)
	return parsed
}

func idempotentProducer(addresses []string, transactionalID string) sarama.SyncProducer {
	config := sarama.NewConfig()
	config.Producer.Idempotent = true
	config.Producer.Transaction.ID = transactionalID
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Net.MaxOpenRequests = 1
	config.Producer.Return.Successes = true
	// The records of one call share a batch.
	config.Producer.Flush.Frequency = 50 * time.Millisecond
	// The default retries last less than a second, and leaders move on a busy machine.
	config.Producer.Retry.Max = 50
	config.Metadata.Retry.Max = 50
	producer, err := sarama.NewSyncProducer(addresses, config)
	check(err)
	return producer
}

func produce(addresses []string, topic string, count int) {
	producer := idempotentProducer(addresses, "")
	messages := make([]*sarama.ProducerMessage, count)
	for number := range messages {
		key, value := fmt.Sprintf("k%d", number), fmt.Sprintf("v%d", number)
		messages[number] = &sarama.ProducerMessage{Topic: topic, Key: sarama.StringEncoder(key), Value: sarama.StringEncoder(value)}
	}
	check(producer.SendMessages(messages))
	check(producer.Close())
}

// Besides "send", it knows "send-at TOPIC TIMESTAMP…", which sends one batch with a record for each timestamp.
func steps(addresses []string) {
	producer := idempotentProducer(addresses, "")
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		var messages []*sarama.ProducerMessage
		for _, value := range words[2:] {
			message := &sarama.ProducerMessage{Topic: words[1], Value: sarama.StringEncoder(value)}
			if words[0] == "send-at" {
				message.Timestamp = time.UnixMilli(number(value))
			}
			messages = append(messages, message)
		}
		var failures sarama.ProducerErrors
		if errors.As(producer.SendMessages(messages), &failures) {
			fmt.Println(failures[0].Err)
		} else {
			fmt.Println(messages[0].Offset)
		}
	}
}

func read(addresses []string, topic string, last int64, starts []string) {
	config := sarama.NewConfig()
	config.Consumer.MaxWaitTime = 50 * time.Millisecond
	consumer, err := sarama.NewConsumer(addresses, config)
	check(err)
	for _, start := range starts {
		partition, err := consumer.ConsumePartition(topic, 0, number(start))
		check(err)
		for message := range partition.Messages() {
			if message.Value == nil {
				message.Value = []byte("null")
			}
			fmt.Printf("%d %s %s\n", message.Offset, message.Key, message.Value)
			if message.Offset == last {
				break
			}
		}
		check(partition.Close())
	}
}

type printer struct{}

func (printer) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (printer) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (printer) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		fmt.Printf("%s %s %d %d\n", message.Key, message.Value, message.Partition, message.Offset)
		session.MarkMessage(message, "")
	}
	return nil
}

func consume(addresses []string, topic, group string) {
	config := sarama.NewConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Interval = 100 * time.Millisecond
	config.Consumer.Group.Session.Timeout = 6 * time.Second
	config.Consumer.Group.Heartbeat.Interval = 500 * time.Millisecond
	member, err := sarama.NewConsumerGroup(addresses, group, config)
	check(err)
	leaving, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	// Each call lasts for one generation of the group.
	for leaving.Err() == nil {
		if err := member.Consume(leaving, []string{topic}, printer{}); err != nil {
			log.Print(err)
			time.Sleep(250 * time.Millisecond)
		}
	}
	check(member.Close())
}

type copier struct {
	printer
	// The partitions take turns with the one producer.
	turn     *sync.Mutex
	producer sarama.SyncProducer
	to       string
}

func (c copier) ConsumeClaim(_ sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for input := range claim.Messages() {
		c.turn.Lock()
		check(c.producer.BeginTxn())
		_, _, err := c.producer.SendMessage(&sarama.ProducerMessage{Topic: c.to, Key: sarama.ByteEncoder(input.Key), Value: sarama.ByteEncoder(input.Value)})
		check(err)
		check(c.producer.AddMessageToTxn(input, c.to, nil))
		check(c.producer.CommitTxn())
		c.turn.Unlock()
	}
	return nil
}

func copyOnce(addresses []string, from, to, name string) {
	handler := copier{turn: new(sync.Mutex), producer: idempotentProducer(addresses, name), to: to}
	config := sarama.NewConfig()
	config.Consumer.IsolationLevel = sarama.ReadCommitted
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Enable = false
	config.Consumer.Group.Session.Timeout = 6 * time.Second
	config.Consumer.Group.Heartbeat.Interval = 500 * time.Millisecond
	member, err := sarama.NewConsumerGroup(addresses, to, config)
	check(err)
	for {
		check(member.Consume(context.Background(), []string{from}, handler))
	}
}
