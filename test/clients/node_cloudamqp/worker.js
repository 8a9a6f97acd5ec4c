// The worker of test_worker_lives.py. The library's session restores its subscriptions.
'use strict';

const { AMQPSession } = require('@cloudamqp/amqp-client');
const { ask, run } = require('../node_common');

const [path, ...queues] = process.argv.slice(2);

async function handle(m) {
  const body = Buffer.from(m.body);
  const act = await ask(body);
  if (act === 'ack') {
    await m.ack();
  } else if (act === 'nack') {
    await m.nack(true);
  } else if (act === 'reject') {
    await m.reject(false);
  } else if (act === 'reply') {
    await m.channel.basicPublish('', m.properties.replyTo, `${body}+`);
    await m.ack();
  } else {
    const headers = { ...m.properties.headers, 'bellhop-ack': m.deliveryTag };
    await m.channel.basicPublish(act, '', `${body}+`, { headers });
  }
}

run(async () => {
  const session = await AMQPSession.connect('amqp://guest:guest@localhost',
    { tlsOptions: { path }, reconnectInterval: 50, maxReconnectInterval: 200 });
  for (const name of queues) {
    const queue = await session.queue(name, { passive: true });
    await queue.subscribe({ prefetch: 10, manualAck: true }, (m) => handle(m).catch(console.error));
  }
});
