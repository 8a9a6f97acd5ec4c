// A publisher with amqplib. ../steady_trial.py describes the program.
'use strict';

const amqp = require('amqplib');
const { createInterface } = require('readline');
const { setTimeout: sleep } = require('timers/promises');

const [queue, rate, ...urls] = process.argv.slice(2);
const report = (error) => console.error(error.message);
let channel;

async function publish(body) {
  for (;;) {
    try {
      if (!channel) {
        urls.push(urls.shift());
        const connection = (await amqp.connect(urls[0])).on('error', report);
        channel = (await connection.createChannel()).on('error', report);
      }
      return channel.sendToQueue(queue, body, { persistent: true });
    } catch (error) {
      report(error);
      channel = null;
      await sleep(100);
    }
  }
}

(async () => {
  let number = 0;
  let dueAt = 0;
  for await (const line of createInterface({ input: process.stdin })) {
    for (const size of line.split(' ')) {
      dueAt = Math.max(dueAt + 1000 / rate, performance.now() - 50);
      await sleep(Math.max(0, dueAt - performance.now()));
      await publish(Buffer.alloc(Number(size), String(number++).padStart(8, '0')));
    }
    console.log('sent');
  }
})();
