// The worker of test_worker_lives.py. amqp091-go has no recovery.
package main

import (
	"context"
	"fmt"
	"log"
	"net"
	"os"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

func handle(channel *amqp.Channel, d amqp.Delivery) error {
	fmt.Println(string(d.Body))
	var act string
	if _, err := fmt.Scanln(&act); err != nil {
		log.Fatal(err)
	}
	result := amqp.Publishing{Body: append(d.Body, '+')}
	switch act {
	case "ack":
		return d.Ack(false)
	case "nack":
		return d.Nack(false, true)
	case "reject":
		return d.Reject(false)
	case "reply":
		if err := channel.PublishWithContext(context.Background(), "", d.ReplyTo, false, false, result); err != nil {
			return err
		}
		return d.Ack(false)
	}
	result.Headers = d.Headers
	result.Headers["bellhop-ack"] = int64(d.DeliveryTag)
	return channel.PublishWithContext(context.Background(), act, "", false, false, result)
}

// Returns when the connection is lost.
func serve(path string, queues []string) error {
	connection, err := amqp.DialConfig("amqp://guest:guest@localhost/", amqp.Config{
		Dial: func(string, string) (net.Conn, error) { return net.Dial("unix", path) }})
	if err != nil {
		return err
	}
	closed := connection.NotifyClose(make(chan *amqp.Error, 1))
	channel, err := connection.Channel()
	if err != nil {
		return err
	}
	if err := channel.Qos(10, 0, false); err != nil {
		return err
	}
	inputs := make(chan amqp.Delivery)
	for _, queue := range queues {
		deliveries, err := channel.Consume(queue, "", false, false, false, false, nil)
		if err != nil {
			return err
		}
		go func() {
			for d := range deliveries {
				inputs <- d
			}
		}()
	}
	for {
		select {
		case d := <-inputs:
			if err := handle(channel, d); err != nil {
				return err
			}
		case lost := <-closed:
			return lost
		}
	}
}

func main() {
	for {
		log.Print(serve(os.Args[1], os.Args[2:]))
		time.Sleep(100 * time.Millisecond)
	}
}
