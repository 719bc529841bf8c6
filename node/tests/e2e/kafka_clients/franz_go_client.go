// A program on franz-go: client produce ADDRESS TOPIC COUNT, or client consume ADDRESS TOPIC GROUP.
// The consumer leaves its group at SIGTERM. compaction.rs describes the command read, and exactly_once.rs the command copy.
// secured/cluster.rs describes the variables of a login. The variable CLIENT_RACK may name the rack of a consumer.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func main() {
	addresses, topic := strings.Split(os.Args[2], ","), os.Args[3]
	switch os.Args[1] {
	case "produce":
		count, err := strconv.Atoi(os.Args[4])
		if err != nil {
			log.Fatal(err)
		}
		produce(addresses, topic, count)
	case "read":
		read(addresses, topic, number(os.Args[4]), strings.Split(os.Args[5], ","))
	case "copy":
		copyOnce(addresses, topic, os.Args[4], os.Args[5])
	case "consume":
		consume(addresses, topic, os.Args[4])
	}
}

func number(text string) int64 {
	parsed, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		log.Fatal(err)
	}
	return parsed
}

// newClient logs in with SCRAM-SHA-512 if the environment has a password.
func newClient(options ...kgo.Opt) (*kgo.Client, error) {
	login := scram.Auth{User: os.Getenv("SASL_USERNAME"), Pass: os.Getenv("SASL_PASSWORD")}
	if login.Pass == "" {
		return kgo.NewClient(options...)
	}
	authority, err := os.ReadFile(os.Getenv("CA_FILE"))
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority)
	return kgo.NewClient(append(options, kgo.DialTLSConfig(&tls.Config{RootCAs: roots}), kgo.SASL(login.AsSha512Mechanism()))...)
}

func produce(addresses []string, topic string, count int) {
	client, err := newClient(kgo.SeedBrokers(addresses...), kgo.DefaultProduceTopic(topic), kgo.AllowAutoTopicCreation())
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	for number := range count {
		record := kgo.KeyStringRecord(fmt.Sprintf("k%d", number), fmt.Sprintf("v%d", number))
		client.Produce(context.Background(), record, func(_ *kgo.Record, err error) {
			if err != nil {
				log.Fatal(err)
			}
		})
	}
	if err := client.Flush(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func read(addresses []string, topic string, last int64, starts []string) {
	for _, start := range starts {
		from := map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(number(start))}}
		client, err := kgo.NewClient(kgo.SeedBrokers(addresses...), kgo.ConsumePartitions(from))
		if err != nil {
			log.Fatal(err)
		}
		for offset := int64(-1); offset != last; {
			fetches := client.PollFetches(context.Background())
			if err := fetches.Err(); err != nil {
				log.Fatal(err)
			}
			for _, record := range fetches.Records() {
				if record.Value == nil {
					record.Value = []byte("null")
				}
				fmt.Printf("%d %s %s\n", record.Offset, record.Key, record.Value)
				offset = record.Offset
			}
		}
		client.Close()
	}
}

func consume(addresses []string, topic, group string) {
	client, err := newClient(
		kgo.SeedBrokers(addresses...), kgo.ConsumeTopics(topic), kgo.ConsumerGroup(group), kgo.DisableAutoCommit(),
		kgo.Rack(os.Getenv("CLIENT_RACK")),
		// No partition is given up between a record and its commit.
		kgo.BlockRebalanceOnPoll(), kgo.SessionTimeout(6*time.Second), kgo.HeartbeatInterval(500*time.Millisecond),
	)
	if err != nil {
		log.Fatal(err)
	}
	defer client.CloseAllowingRebalance()
	leaving, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	for leaving.Err() == nil {
		fetches := client.PollFetches(leaving)
		fetches.EachRecord(func(record *kgo.Record) {
			fmt.Printf("%s %s %d %d\n", record.Key, record.Value, record.Partition, record.Offset)
		})
		if err := client.CommitUncommittedOffsets(context.Background()); err != nil {
			log.Print(err)
		}
		client.AllowRebalance()
	}
}

func copyOnce(addresses []string, from, to, name string) {
	session, err := kgo.NewGroupTransactSession(
		kgo.SeedBrokers(addresses...), kgo.ConsumeTopics(from), kgo.ConsumerGroup(to), kgo.TransactionalID(name),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.SessionTimeout(6*time.Second), kgo.HeartbeatInterval(500*time.Millisecond),
	)
	if err != nil {
		log.Fatal(err)
	}
	ctx := context.Background()
	// This fences the predecessor, whose pending offsets would keep the first poll waiting.
	if _, _, err := session.Client().ProducerID(ctx); err != nil {
		log.Fatal(err)
	}
	for {
		inputs := session.PollFetches(ctx).Records()
		if err := session.Begin(); err != nil {
			log.Fatal(err)
		}
		sent := kgo.AbortingFirstErrPromise(session.Client())
		for _, input := range inputs {
			session.Produce(ctx, &kgo.Record{Topic: to, Key: input.Key, Value: input.Value}, sent.Promise())
		}
		if _, err := session.End(ctx, sent.Err() == nil); err != nil {
			log.Fatal(err)
		}
	}
}
