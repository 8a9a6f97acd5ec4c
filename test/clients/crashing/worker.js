// An amqplib worker of a step, which does ten jobs at a time. Arguments: a Unix socket and a queue.
// The job "poison" runs longer than the others, like one that fills the memory, and then kills the worker.
'use strict';

const { setTimeout } = require('timers/promises');
const amqp = require('amqplib');

const [path, queue] = process.argv.slice(2);

(async () => {
  const connection = await amqp.connect('amqp://localhost', { path });
  const channel = await connection.createChannel();
  await channel.prefetch(10);
  await channel.consume(queue, async ({ fields, properties, content }) => {
    const isPoison = content.toString() === 'poison';
    await setTimeout(isPoison ? 100 : 5);
    if (isPoison) process.kill(process.pid, 'SIGKILL');
    const headers = { ...properties.headers, 'bellhop-ack': fields.deliveryTag };
    channel.publish('bellhop.next', '', content, { ...properties, headers });
  });
})();
