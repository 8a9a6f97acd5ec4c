// amqplib with its defaults. Listener and Caller in ../default_services.py describe the program.
'use strict';

const amqp = require('amqplib');
const fs = require('fs');

const [mode, address, results, jobs] = process.argv.slice(2);

// Blocks for a line, and returns whether it was empty.
function readLine() {
  const byte = Buffer.alloc(1);
  fs.readSync(0, byte);
  return `${byte}` === '\n';
}

async function call(channel) {
  const { queue: replyTo } = await channel.assertQueue(`${jobs}.${process.pid}`, { autoDelete: true });
  const waiting = new Map();
  await channel.consume(replyTo, (reply) => {
    channel.ack(reply);
    waiting.get(`${reply.content}`)(reply.content);
  });
  await channel.consume(jobs, async (job) => {
    console.log(`${job.content.subarray(0, 8)}`);
    readLine();
    channel.sendToQueue(results, job.content, { type: 'call', replyTo });
    const answer = await new Promise((resolve) => {
      waiting.set(`${job.content}`, resolve);
      setTimeout(resolve, 10000).unref();
    });
    if (answer) channel.sendToQueue(results, answer);
    channel.ack(job);
  });
}

async function listen(channel) {
  let blocks = true;
  await channel.consume(jobs, (job) => {
    console.log(`${job.content.subarray(0, 8)}`);
    blocks = blocks && readLine();
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2);
    if (mode === 'report') channel.publish('amq.topic', 'progress', job.content.subarray(0, 8));
  }, { noAck: true });
}

(address.startsWith('/') ? amqp.connect('amqp://localhost', { path: address }) : amqp.connect(address))
  .then((connection) => connection.createChannel())
  .then(mode === 'call' ? call : listen);
