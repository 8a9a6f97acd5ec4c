// What the bench client can measure. Each prints one JSON object to stdout and ends the process on any
// message that was not confirmed, or not received whole and in order.
#pragma once

#include "test/bench/client/options.h"

namespace bellhop::bench {

// Publishes `count` messages, keeping `window` unconfirmed, and waits for every confirm; then looks that all
// are in the queue.
void publish(const Options& options);
// Consumes `count` messages that `publish --keep-queue` left, acking each; then looks that the queue is
// empty.
void consume(const Options& options);
// Publishes one message at a time, to the endpoints in turn, each time from the write to its confirm.
void latency(const Options& options);
// Publishes one message of `body_bytes`, of any size, fetches it with basic.get and compares every byte.
void huge(const Options& options);
// Opens `sessions` x `channels`, and on each channel publishes `count` messages to a queue of its own and
// consumes them.
void crowd(const Options& options);
// Connects, opens a channel, publishes one message, awaits its confirm and closes, `count` times.
void churn(const Options& options);
// Opens `sessions` and prints "open"; after a line from stdin, each publishes one message a second, `count`
// times.
void paced(const Options& options);
// Publishes `count` messages over `channels` keep-alive connections to the first endpoint: bellhop's door, or
// RabbitMQ's management API. Then looks, by the second endpoint, that all are in the queue.
void lockstep_http(const Options& options);
// The same over `channels` AMQP channels of one connection, each with one publish in flight.
void lockstep_amqp(const Options& options);
// Reads, decrypts and hands over the `count` payloads in `directory`, and consumes as many small messages.
void decrypt(const Options& options);
// Listens at the second endpoint until it is killed, and sends the first one a claim for each publish.
void offload(const Options& options);
// Listens at the second endpoint until it is killed, and restores the claims that the first one delivers.
void restore(const Options& options);
// Takes one message off the queue and prints its properties as --properties takes them.
void peek(const Options& options);
// Looks that the queue has `count` messages, and deletes it.
void expect(const Options& options);
// Opens a session and keeps it until stdin ends; prints a line when it is open.
void hold(const Options& options);

}  // namespace bellhop::bench
