// Creates, describes and deletes topics, and changes the settings of Kafka's brokers.
package main

import (
	"errors"
	"fmt"
	"log"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	nodes = 3
	// The timestamps by which ListOffsets names the two ends of a log.
	logEnd   = -1
	logStart = -2
)

func createOnly() figures {
	createTopic(*topic, *partitions)
	return figures{}
}

func countLeaders() figures {
	createTopic(*topic, *partitions)
	counts := figures{}
	for _, partition := range describeTopic(connect()).Partitions {
		counts[fmt.Sprint(partition.Leader)]++
	}
	return counts
}

// createTopic returns once the leader of each partition answers. A setting is KEY=VALUE. The topic may exist.
func createTopic(name string, count int, settings ...string) {
	admin := connect()
	defer admin.Close()
	// Kafka would also give replicas to a broker that is still starting.
	await("waiting for the nodes", func() error {
		response, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ctx, admin)
		if err == nil && len(response.Brokers) < nodes {
			return fmt.Errorf("only %d are up", len(response.Brokers))
		}
		return err
	})
	wanted := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: int32(count), ReplicationFactor: nodes}
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		wanted.Configs = append(wanted.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = append(request.Topics, wanted)
	response, err := request.RequestWith(ctx, admin)
	must("creating the topic", err)
	if err := kerr.ErrorForCode(response.Topics[0].ErrorCode); !errors.Is(err, kerr.TopicAlreadyExists) {
		must("creating the topic", err)
	}
	sumOfOffsets(name, count, logEnd)
}

func deleteTopic() figures {
	request := kmsg.NewPtrDeleteTopicsRequest()
	request.TopicNames = []string{*topic}
	request.Topics = []kmsg.DeleteTopicsRequestTopic{{Topic: topic}}
	response, err := request.RequestWith(ctx, connect())
	must("deleting the topic", err)
	must("deleting the topic", kerr.ErrorForCode(response.Topics[0].ErrorCode))
	return figures{}
}

func describeTopic(admin *kgo.Client) (described kmsg.MetadataResponseTopic) {
	await("describing the topic", func() error {
		response, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: topic}}}).RequestWith(ctx, admin)
		if err != nil {
			return err
		}
		described = response.Topics[0]
		return kerr.ErrorForCode(described.ErrorCode)
	})
	return described
}

// sumOfOffsets adds up the logStart or the logEnd of a topic's partitions.
func sumOfOffsets(name string, count int, end int64) (sum int64) {
	wanted := kmsg.ListOffsetsRequestTopic{Topic: name}
	for index := range int32(count) {
		partition := kmsg.NewListOffsetsRequestTopicPartition()
		partition.Partition, partition.Timestamp = index, end
		wanted.Partitions = append(wanted.Partitions, partition)
	}
	await("listing the offsets of "+name, func() error {
		// A client that has found no topic would remember that for seconds.
		admin := connect()
		defer admin.Close()
		request := kmsg.NewPtrListOffsetsRequest()
		request.Topics = append(request.Topics, wanted)
		response, err := request.RequestWith(ctx, admin)
		if err != nil {
			return err
		}
		sum = 0
		for _, listed := range response.Topics {
			for _, partition := range listed.Partitions {
				if err := kerr.ErrorForCode(partition.ErrorCode); err != nil {
					return err
				}
				sum += partition.Offset
			}
		}
		return nil
	})
	return sum
}

func countRecords(name string, count int) int64 {
	return sumOfOffsets(name, count, logEnd) - sumOfOffsets(name, count, logStart)
}

// configureBrokers returns once every broker has the new value. A default also holds for Kafka's internal topics.
func configureBrokers() figures {
	key, value, isValid := strings.Cut(*setting, "=")
	if !isValid {
		log.Fatal("configure needs -set KEY=VALUE")
	}
	admin := connect()
	request := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker,
		Configs:      []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}},
	}}}
	response, err := request.RequestWith(ctx, admin)
	must("changing the setting", err)
	must("changing the setting", kerr.ErrorForCode(response.Resources[0].ErrorCode))
	for node := 1; node <= nodes; node++ {
		await("changing the setting", func() error { return checkSetting(admin, node, key, value) })
	}
	return figures{}
}

func checkSetting(admin *kgo.Client, node int, key, value string) error {
	request := kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(node), ConfigNames: []string{key}},
	}}
	response, err := request.RequestWith(ctx, admin)
	if err != nil {
		return err
	}
	for _, found := range response.Resources[0].Configs {
		if found.Name == key && found.Value != nil && *found.Value == value {
			return nil
		}
	}
	return fmt.Errorf("broker %d does not have %s=%s", node, key, value)
}
