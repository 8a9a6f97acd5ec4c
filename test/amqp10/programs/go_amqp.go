// Azure's go-amqp, on which RabbitMQ's Go client is built, under the commands of ../libraries.py.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/Azure/go-amqp"
)

const letters = "0123456789abcdefghijklmnopqrstuvwxyz_"

type link struct {
	sender    *amqp.Sender
	receiver  *amqp.Receiver
	isSettled bool
	outcomes  []chan error
	unsettled []*amqp.Message
}

var (
	ctx        = context.Background()
	connection *amqp.Conn
	session    *amqp.Session
	links      = map[string]*link{}
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func textOf(size int) string {
	return strings.Repeat(letters, size/len(letters)+1)[:size]
}

func compose(kind string, size int, to string) *amqp.Message {
	text, subject := textOf(size), "scan"
	message := &amqp.Message{
		Header:                &amqp.MessageHeader{Durable: true},
		Annotations:           amqp.Annotations{"x-opt-shop": "one"},
		Properties:            &amqp.MessageProperties{MessageID: amqp.UUID{7}, CorrelationID: uint64(8), Subject: &subject},
		ApplicationProperties: map[string]any{"key": amqp.UUID{9}},
	}
	if to != "" {
		message.Properties.To = &to
	}
	switch kind {
	case "data":
		message.Data = [][]byte{[]byte(text)}
	case "sequence":
		message.Sequence = [][]any{{text}}
	default:
		values := map[string]any{"binary": []byte(text), "string": text, "list": []any{text},
			"map": map[string]any{"text": text}}
		message.Value = values[kind]
	}
	return message
}

func describe(message *amqp.Message) string {
	kind, text := "null", ""
	switch value := message.Value.(type) {
	case []byte:
		kind, text = "binary", string(value)
	case string:
		kind, text = "string", value
	case []any:
		kind, text = "list", value[0].(string)
	case map[string]any:
		kind, text = "map", value["text"].(string)
	}
	if message.Data != nil {
		kind, text = "data", string(message.GetData())
	} else if message.Sequence != nil {
		kind, text = "sequence", message.Sequence[0][0].(string)
	}
	state, attempt, replyTo := "damaged", message.Annotations["x-acemq-attempt"], "-"
	if text == textOf(len(text)) {
		state = "intact"
	}
	if attempt == nil {
		attempt = 1
	}
	if message.Properties != nil && message.Properties.ReplyTo != nil {
		replyTo = *message.Properties.ReplyTo
	}
	rest := must(json.Marshal([]any{message.Header, message.Properties, message.ApplicationProperties}))
	return fmt.Sprintf("%s %d %s %v %s %s %v", kind, len(text), state, attempt, replyTo, rest, message.Annotations)
}

func attached(err error) string {
	var refusal *amqp.Error
	if errors.As(err, &refusal) {
		return "refused " + string(refusal.Condition)
	}
	check(err)
	return "attached"
}

func modeOf(word string) *amqp.SenderSettleMode {
	if word == "settled" {
		return amqp.SenderSettleModeSettled.Ptr()
	}
	return amqp.SenderSettleModeUnsettled.Ptr()
}

func manage(method, path string) string {
	const address = "/management"
	pair := links[address]
	if pair == nil {
		paired := map[string]any{"paired": true}
		pair = &link{}
		// The receiver comes first, so that its credit is there before a request.
		pair.receiver = must(session.NewReceiver(ctx, address, &amqp.ReceiverOptions{
			Name: address, TargetAddress: address, RequestedSenderSettleMode: modeOf("settled"), Properties: paired,
			Credit: 10}))
		pair.sender = must(session.NewSender(ctx, address, &amqp.SenderOptions{
			Name: address, SourceAddress: address, SettlementMode: modeOf("settled"), Properties: paired}))
		links[address] = pair
	}
	me := "$me"
	request := &amqp.Message{Value: map[string]any{"durable": true},
		Properties: &amqp.MessageProperties{MessageID: "1", To: &path, Subject: &method, ReplyTo: &me}}
	check(pair.sender.Send(ctx, request, nil))
	return *must(pair.receiver.Receive(ctx, nil)).Properties.Subject
}

func (l *link) run(command string, words []string) string {
	var err error
	switch command {
	case "sender":
		l.isSettled = words[1] == "settled"
		l.sender, err = session.NewSender(ctx, words[0], &amqp.SenderOptions{SettlementMode: modeOf(words[1])})
		return attached(err)
	case "receiver":
		options := &amqp.ReceiverOptions{Credit: -1, RequestedSenderSettleMode: modeOf(words[1])}
		if words[2] != "" {
			offset := uint64(must(strconv.Atoi(words[2])))
			options.Filters = []amqp.LinkFilter{amqp.NewLinkFilter("rabbitmq:stream-offset-spec", 0, offset)}
		}
		l.receiver, err = session.NewReceiver(ctx, words[0], options)
		return attached(err)
	case "send":
		message, outcome := compose(words[0], must(strconv.Atoi(words[1])), words[2]), make(chan error)
		if l.isSettled {
			check(l.sender.Send(ctx, message, nil))
		} else {
			l.outcomes = append(l.outcomes, outcome)
			go func() { outcome <- l.sender.Send(ctx, message, nil) }()
		}
		return "sent"
	case "outcome":
		err, l.outcomes = <-l.outcomes[0], l.outcomes[1:]
		if attached(err) != "attached" {
			return "rejected"
		}
		return "accepted" // this version does not tell it from released
	case "credit":
		check(l.receiver.IssueCredit(uint32(must(strconv.Atoi(words[0])))))
	case "receive":
		message := must(l.receiver.Receive(ctx, nil))
		l.unsettled = append(l.unsettled, message)
		return describe(message)
	case "settle":
		message := l.unsettled[0]
		l.unsettled = l.unsettled[1:]
		check(map[string]func() error{
			"accepted": func() error { return l.receiver.AcceptMessage(ctx, message) },
			"released": func() error { return l.receiver.ReleaseMessage(ctx, message) },
			"rejected": func() error { return l.receiver.RejectMessage(ctx, message, nil) },
			"modified": func() error { return l.receiver.ModifyMessage(ctx, message, nil) },
		}[words[0]]())
	default:
		panic("unknown command " + command)
	}
	return "ok"
}

func main() {
	connection = must(amqp.Dial(ctx, "amqp://guest:guest@"+os.Args[1], &amqp.ConnOptions{HostName: "vhost:" + os.Args[2]}))
	session = must(connection.NewSession(ctx, nil))
	fmt.Println("open")
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		for at, word := range words {
			if word == "-" {
				words[at] = ""
			}
		}
		switch words[0] {
		case "close":
			check(session.Close(ctx))
			check(connection.Close())
			fmt.Println("closed")
		case "manage":
			fmt.Println(manage(words[1], words[2]))
		default:
			if links[words[1]] == nil {
				links[words[1]] = &link{}
			}
			fmt.Println(links[words[1]].run(words[0], words[2:]))
		}
	}
}
