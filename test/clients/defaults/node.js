// Node's libraries with their defaults. The first argument names one. ../default_services.py describes the program.
'use strict';

const fs = require('fs');
const { createInterface } = require('readline');

const [library, url, results, jobs] = process.argv.slice(2);

// Like the scripts of RabbitMQ's tutorials, it gives the library half a second to write.
const exit = (code) => setTimeout(() => process.exit(code), 500);

function fail(error) {
  console.error(error);
  exit(1);
}

// Each opens a connection.
const LIBRARIES = {
  async amqplib() {
    const connection = (await require('amqplib').connect(url)).on('error', fail).on('close', fail);
    const channel = (await connection.createChannel()).on('error', fail);
    return {
      publish: (body) => channel.sendToQueue(results, body),
      consume: (handle) => channel.consume(jobs, (m) => handle(m.content).then(() => channel.ack(m)).catch(fail)),
    };
  },
  async 'rabbitmq-client'() {
    const connection = new (require('rabbitmq-client').Connection)(url).on('error', console.error);
    const publisher = connection.createPublisher();
    return {
      publish: (body) => publisher.send(results, body),
      consume: (handle) => connection
        .createConsumer({ queue: jobs, queueOptions: { durable: true } }, (m) => handle(m.body))
        .on('error', console.error),
    };
  },
  async cloudamqp() {
    const channel = await (await new (require('@cloudamqp/amqp-client').AMQPClient)(url).connect()).channel();
    return {
      publish: (body) => channel.basicPublish('', results, body),
      consume: (handle) => channel
        .basicConsume(jobs, { noAck: false }, (m) => handle(Buffer.from(m.body)).then(() => m.ack()).catch(fail))
        .then((consumer) => consumer.wait()),
    };
  },
};

async function work(output) {
  const input = await LIBRARIES[library]();
  await input.consume(async (body) => {
    console.log(`${body.subarray(0, 8)}`);
    fs.readSync(0, Buffer.alloc(1));
    try {
      await output.publish(body);
    } catch (error) {
      fail(error);
    }
  });
}

async function publish(output) {
  for await (const path of createInterface({ input: process.stdin })) {
    await output.publish(fs.readFileSync(path));
    console.log('sent');
  }
  exit(0);
}

LIBRARIES[library]().then(jobs ? work : publish).catch(fail);
