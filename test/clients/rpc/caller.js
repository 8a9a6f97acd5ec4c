// An amqplib RPC client that sends its input and prints the answer. Arguments: a URL, and "queue" or "direct".
'use strict';

const [url, way] = process.argv.slice(2);
const correlationId = require('crypto').randomUUID();

(async () => {
  const request = require('fs').readFileSync(0);
  const connection = await require('amqplib').connect(url);
  const channel = await connection.createChannel();
  const replyTo = way === 'direct' ? 'amq.rabbitmq.reply-to'
    : (await channel.assertQueue('', { exclusive: true })).queue;
  await channel.consume(replyTo, (message) => {
    if (message.properties.correlationId !== correlationId) return;
    process.stdout.write(message.content, () => connection.close());
  }, { noAck: true });
  channel.publish('orders', 'new', request, { replyTo, correlationId, expiration: 600000 });
})();
