// Like Watermill's subscriber, it nacks a message with a header that is not text. Arguments: a URL and a queue.
package main

import (
	"os"

	amqp "github.com/rabbitmq/amqp091-go"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	channel := must(must(amqp.Dial(os.Args[1])).Channel())
	for delivery := range must(channel.Consume(os.Args[2], "", false, false, false, false, nil)) {
		isText := true
		for _, value := range delivery.Headers {
			_, ok := value.(string)
			isText = isText && ok
		}
		if isText {
			must(0, delivery.Ack(false))
		} else {
			must(0, delivery.Nack(false, true))
		}
	}
}
