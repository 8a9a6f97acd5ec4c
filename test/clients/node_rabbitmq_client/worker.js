// The worker of test_worker_lives.py. The library's consumers and publishers recover by themselves.
'use strict';

const { Connection, ConsumerStatus } = require('rabbitmq-client');
const { ask } = require('../node_common');

const [path, ...queues] = process.argv.slice(2);
const connection = new Connection(
  { socket: { path }, username: 'guest', password: 'guest', retryLow: 50, retryHigh: 200 });
connection.on('error', console.error);
// It has a channel of its own, so a consumer may also acknowledge an input that bellhop-ack names.
const publisher = connection.createPublisher({ confirm: true });

async function handle(m, reply) {
  const act = await ask(m.body);
  const result = Buffer.from(`${m.body}+`);
  if (act === 'nack') return ConsumerStatus.REQUEUE;
  if (act === 'reject') return ConsumerStatus.DROP;
  if (act === 'reply') {
    await reply(result);
  } else if (act !== 'ack') {
    await publisher.send({ exchange: act, headers: { ...m.headers, 'bellhop-ack': m.deliveryTag } }, result);
  }
  return ConsumerStatus.ACK;
}

for (const queue of queues) {
  connection.createConsumer({ queue, queueOptions: { passive: true }, qos: { prefetchCount: 10 } }, handle)
    .on('error', console.error);
}
