// A program on kafka-go: client produce ADDRESS TOPIC COUNT, or client consume ADDRESS TOPIC GROUP.
// The consumer leaves its group at SIGTERM. compaction.rs describes the command read.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/segmentio/kafka-go"
)

func main() {
	addresses, topic := strings.Split(os.Args[2], ","), os.Args[3]
	switch os.Args[1] {
	case "produce":
		count, err := strconv.Atoi(os.Args[4])
		check(err)
		produce(addresses, topic, count)
	case "read":
		read(addresses, topic, number(os.Args[4]), strings.Split(os.Args[5], ","))
	case "consume":
		consume(addresses, topic, os.Args[4])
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

func produce(addresses []string, topic string, count int) {
	writer := &kafka.Writer{
		Addr: kafka.TCP(addresses...), Topic: topic, AllowAutoTopicCreation: true,
		RequiredAcks: kafka.RequireAll, BatchTimeout: 10 * time.Millisecond,
	}
	messages := make([]kafka.Message, count)
	for number := range messages {
		messages[number] = kafka.Message{Key: fmt.Appendf(nil, "k%d", number), Value: fmt.Appendf(nil, "v%d", number)}
	}
	err := writer.WriteMessages(context.Background(), messages...)
	// The writer leaves it to its caller to wait for a topic that is being created.
	for errors.Is(err, kafka.UnknownTopicOrPartition) || errors.Is(err, kafka.LeaderNotAvailable) {
		log.Print(err)
		time.Sleep(250 * time.Millisecond)
		err = writer.WriteMessages(context.Background(), messages...)
	}
	check(err)
	check(writer.Close())
}

func read(addresses []string, topic string, last int64, starts []string) {
	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers: addresses, Topic: topic, ErrorLogger: log.Default(), MaxWait: 2 * time.Second,
	})
	for _, start := range starts {
		check(reader.SetOffset(number(start)))
		for offset := int64(-1); offset != last; {
			message, err := reader.FetchMessage(context.Background())
			check(err)
			if message.Value == nil {
				message.Value = []byte("null")
			}
			fmt.Printf("%d %s %s\n", message.Offset, message.Key, message.Value)
			offset = message.Offset
		}
	}
	check(reader.Close())
}

func consume(addresses []string, topic, group string) {
	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers: addresses, Topic: topic, GroupID: group, ErrorLogger: log.Default(),
		SessionTimeout: 6 * time.Second, HeartbeatInterval: 500 * time.Millisecond,
		MaxWait: 2 * time.Second, JoinGroupBackoff: 500 * time.Millisecond,
	})
	leaving, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	for leaving.Err() == nil {
		message, err := reader.FetchMessage(leaving)
		if err == nil {
			fmt.Printf("%s %s %d %d\n", message.Key, message.Value, message.Partition, message.Offset)
			err = reader.CommitMessages(context.Background(), message)
		}
		if err != nil {
			log.Print(err)
		}
	}
	check(reader.Close())
}
