// How Watermill's PoisonQueue treats an error: the metadata and the payload go out on the publisher's own
// connection, without confirms and without a message id. Arguments: a URL and the queue.
package main

import (
	"encoding/json"
	"fmt"
	"os"

	amqp "github.com/rabbitmq/amqp091-go"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func connect() *amqp.Channel {
	connection, err := amqp.Dial(os.Args[1])
	check(err)
	channel, err := connection.Channel()
	check(err)
	return channel
}

func main() {
	subscriber, publisher, tries := connect(), connect(), map[string]int{}
	deliveries, err := subscriber.Consume(os.Args[2], "", false, false, false, false, nil)
	check(err)
	for delivery := range deliveries {
		var order struct {
			Name  string
			Fails int
		}
		check(json.Unmarshal(delivery.Body, &order))
		fmt.Println(order.Name)
		if tries[order.Name]++; tries[order.Name] <= order.Fails {
			metadata := amqp.Table{"reason_poisoned": "the bank is away"}
			for key, value := range delivery.Headers {
				metadata[key] = fmt.Sprint(value)
			}
			check(publisher.Publish("", os.Args[2]+"_poison", false, false,
				amqp.Publishing{Headers: metadata, Body: delivery.Body, DeliveryMode: amqp.Persistent}))
			// By default its publisher closes its channel after each publish.
			check(publisher.Close())
			publisher = connect()
		}
		check(delivery.Ack(false))
	}
}
