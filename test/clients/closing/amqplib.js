// amqplib closes its connection in a backlog. Cell in ../close_trial.py describes the program.
'use strict';

const amqp = require('amqplib');
const fs = require('fs');

const [url, queue, acks, workSeconds] = process.argv.slice(2);

async function main() {
  const connection = await amqp.connect(url);
  const channel = await connection.createChannel();
  const message = await new Promise((resolve) => channel.consume(queue, resolve, { noAck: acks === 'no_ack' }));
  console.log('job', message.properties.messageId, `${message.content.length}`);
  fs.readSync(0, Buffer.alloc(1));
  await new Promise((resolve) => setTimeout(resolve, workSeconds * 1000));
  if (acks === 'ack') channel.ack(message);
  const began = Date.now();
  await connection.close();
  console.log(`closed ${(Date.now() - began) / 1000}`);
}

main();
