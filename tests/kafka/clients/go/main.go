// Usage: consumer CLIENT ADDRESS. Reads the topic sensors in the group CLIENT, and prints each record until stdin closes.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	"github.com/twmb/franz-go/pkg/kgo"
)

const topic = "sensors"

func main() {
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	group, brokers := os.Args[1], os.Args[2:]
	switch group {
	case "franz-go":
		client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic))
		check(err)
		for ctx.Err() == nil {
			fetches := client.PollFetches(ctx)
			check(fetches.Err())
			fetches.EachRecord(func(record *kgo.Record) { show(record.Key, record.Value) })
		}
		check(client.CommitUncommittedOffsets(context.Background()))
		client.Close()
	case "kafka-go":
		reader := kafka.NewReader(kafka.ReaderConfig{Brokers: brokers, GroupID: group, Topic: topic})
		for ctx.Err() == nil {
			message, err := reader.ReadMessage(ctx)
			if check(err); err == nil {
				show(message.Key, message.Value)
			}
		}
		check(reader.Close())
	case "sarama":
		config := sarama.NewConfig()
		config.Consumer.Offsets.Initial = sarama.OffsetOldest
		consumer, err := sarama.NewConsumerGroup(brokers, group, config)
		check(err)
		for ctx.Err() == nil {
			check(consumer.Consume(ctx, []string{topic}, handler{}))
		}
		check(consumer.Close())
	}
}

type handler struct{}

func (handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }
func (handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		session.MarkMessage(message, "")
		show(message.Key, message.Value)
	}
	return nil
}

func show(key, value []byte) { fmt.Printf("%s\t%s\n", key, value) }

func check(err error) {
	if err != nil && !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
}
