// The load of tests/bench/transfers.py. Usage: pauses URL RATE TOPIC...
//
// Each topic has one producer without batching and one Shared consumer with the default settings. For each input line,
// the program prints as JSON what it has seen since the previous one.
package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/apache/pulsar-client-go/pulsar"
	"github.com/apache/pulsar-client-go/pulsar/log"
)

// The longest time between two events.
type gap struct {
	last      time.Time
	LongestMs float64
}

func (g *gap) note() {
	now := time.Now()
	if !g.last.IsZero() {
		g.LongestMs = max(g.LongestMs, now.Sub(g.last).Seconds()*1000)
	}
	g.last = now
}

type stream struct {
	producer                      pulsar.Producer
	seen                          map[uint64]bool
	Receipts, Deliveries          gap
	Received, Redelivered, Failed int
}

var lock sync.Mutex // for all streams

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func (s *stream) consume(consumer pulsar.Consumer) {
	for message := range consumer.Chan() {
		number := binary.BigEndian.Uint64(message.Payload())
		lock.Lock()
		if s.seen[number] {
			s.Redelivered++
		} else {
			s.Received++
			s.Deliveries.note()
		}
		s.seen[number] = true
		lock.Unlock()
		check(consumer.Ack(message))
	}
}

func (s *stream) answered(_ pulsar.MessageID, _ *pulsar.ProducerMessage, err error) {
	lock.Lock()
	defer lock.Unlock()
	if err != nil {
		s.Failed++
	} else {
		s.Receipts.note()
	}
}

func (s *stream) publish(start time.Time, interval time.Duration) {
	for number := 0; ; number++ {
		time.Sleep(time.Until(start.Add(time.Duration(number) * interval)))
		payload := make([]byte, 100)
		binary.BigEndian.PutUint64(payload, uint64(start.UnixNano())+uint64(number)) // unique across runs
		s.producer.SendAsync(context.Background(), &pulsar.ProducerMessage{Payload: payload}, s.answered)
	}
}

func open(client pulsar.Client, topic string) *stream {
	consumer, err := client.Subscribe(pulsar.ConsumerOptions{Topic: topic, SubscriptionName: "s", Type: pulsar.Shared})
	check(err)
	producer, err := client.CreateProducer(pulsar.ProducerOptions{Topic: topic, DisableBatching: true, SendTimeout: -1})
	check(err)
	s := &stream{producer: producer, seen: map[uint64]bool{}}
	go s.consume(consumer)
	return s
}

func main() {
	client, err := pulsar.NewClient(pulsar.ClientOptions{URL: os.Args[1], Logger: log.DefaultNopLogger()})
	check(err)
	rate, err := strconv.Atoi(os.Args[2])
	check(err)
	var streams []*stream
	for _, topic := range os.Args[3:] {
		streams = append(streams, open(client, topic))
	}
	step := time.Second / time.Duration(rate)
	for i, s := range streams {
		go s.publish(time.Now().Add(time.Duration(i)*step), time.Duration(len(streams))*step)
	}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		lock.Lock()
		check(json.NewEncoder(os.Stdout).Encode(streams))
		for _, s := range streams {
			s.Receipts.LongestMs, s.Deliveries.LongestMs, s.Received, s.Redelivered, s.Failed = 0, 0, 0, 0, 0
		}
		lock.Unlock()
	}
}
