// amqp091-go with its defaults. ../default_services.py describes the program.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"

	amqp "github.com/rabbitmq/amqp091-go"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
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
	output, lines := connect(), bufio.NewScanner(os.Stdin)
	publish := func(body []byte) error {
		return output.PublishWithContext(context.Background(), "", os.Args[2], false, false, amqp.Publishing{Body: body})
	}
	if len(os.Args) > 3 {
		jobs, err := connect().Consume(os.Args[3], "", false, false, false, false, nil)
		check(err)
		for job := range jobs {
			fmt.Println(string(job.Body[:8]))
			lines.Scan()
			err := publish(job.Body)
			check(job.Ack(false))
			check(err)
		}
		log.Fatal("the consumer has ended")
	}
	for lines.Scan() {
		body, err := os.ReadFile(lines.Text())
		check(err)
		check(publish(body))
		fmt.Println("sent")
	}
}
