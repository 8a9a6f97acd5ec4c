// RabbitMQ's JavaScript client, for ../check_rabbitmq_js.py. It takes `host:port` and a name for its exchange and its
// queue, and its last line of output lists what it has seen.
'use strict';
const { createAmqpMessage, createEnvironment } = require('rabbitmq-amqp-js-client');

const [host, port] = process.argv[2].split(':');
const name = process.argv[3];
const LARGE = ''.padEnd(300 << 10, 'abcdefg');

// Returns a consumer, and a function that awaits its next delivery.
async function consume(connection, options) {
  const deliveries = [];
  let wake = () => {};
  const messageHandler = (context, message) => wake(deliveries.push({ context, message }));
  const consumer = await connection.createConsumer({ ...options, messageHandler });
  consumer.start();
  return [consumer, async () => {
    if (!deliveries.length) await new Promise((resolve) => (wake = resolve));
    return deliveries.shift();
  }];
}

async function main() {
  const seen = {};
  const environment = createEnvironment({ host, port: Number(port), username: 'guest', password: 'guest' });
  const connection = await environment.createConnection({ reconnect: false });
  const management = connection.management();
  const count = async () => (await management.getQueueInfo(name)).getInfo.messageCount;

  const source = await management.declareExchange(name, { type: 'direct' });
  const destination = await management.declareQueue(name, { type: 'classic', durable: true });
  await management.bind('scan', { source, destination });
  const publisher = await connection.createPublisher({ exchange: { name, routingKey: 'scan' } });
  const publish = async (options) => (await publisher.publish(createAmqpMessage(options))).outcome;
  seen.outcomes = [await publish({ body: 'small' }), await publish({ body: LARGE })];
  seen.count = await count();

  const [worker, nextJob] = await consume(connection, { queue: { name } });
  seen.jobs = [];
  for (const verb of ['accept', 'requeue', 'discard']) {
    const { context, message } = await nextJob();
    seen.jobs.push(message.body === LARGE ? 'large' : message.body.slice(0, 20));
    context[verb]();
    await count();  // rhea may join the dispositions of one tick, whatever their outcomes
  }

  const [caller, nextAnswer] = await consume(connection, { directReplyTo: true });
  await publish({ body: LARGE, message_properties: { reply_to: caller.replyTo } });
  const call = await nextJob();
  const replier = await connection.createPublisher();
  const answer = { body: `${call.message.body.length}`, message_properties: { to: call.message.reply_to } };
  await replier.publish(createAmqpMessage(answer));
  call.context.accept();
  seen.answer = (await nextAnswer()).message.body;
  worker.close();

  await management.unbind('scan', { source, destination });
  seen.unbound = await publish({ body: LARGE });
  seen.left = await count();
  seen.deleted = [await management.deleteQueue(name), await management.deleteExchange(name)];
  seen.missing = await count().then(() => 'found', () => 'refused');
  await environment.close();
  console.log(JSON.stringify(seen));
}

main();
