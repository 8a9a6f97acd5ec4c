// The programs of W1, W3 and W4 other than bellhop: workers.js MODE JSON, where JSON has the mode's arguments.
const { spawn } = require('node:child_process');
const http = require('node:http');
const net = require('node:net');
const { buffer } = require('node:stream/consumers');
const { setTimeout: sleep } = require('node:timers/promises');
const amqp = require('amqplib');

const agent = new http.Agent({ keepAlive: true });
const nowMs = () => Number(process.hrtime.bigint()) / 1e6;

async function channelAt(port) {
  return (await amqp.connect(`amqp://127.0.0.1:${port}`, { noDelay: true })).createConfirmChannel();
}

function consume({ port, queue, workers, connections = 1 }, handle) {
  return Array.from({ length: connections }, async () => {
    const channel = await channelAt(port);
    await channel.prefetch(workers / connections);
    await channel.consume(queue, (message) => handle(message.content, () => channel.ack(message), channel));
  });
}

function post(options, body, answered) {
  http.request({ ...options, method: 'POST', agent }, answered).end(body);
}

// Prints when each of `count` messages came. The program ends a little later, when it has acknowledged them.
// With `delays`, it prints how long after its publish each came.
function stopwatch({ count, delays }) {
  const ends = [];
  const end = () => process.stdout.write(JSON.stringify(ends), () => process.exit());
  return (body) => ends.push(nowMs() - (delays ? parseFloat(body) : 0)) === count && setTimeout(end, 500);
}

const modes = {
  // Replaces the quorum queues `fresh` by empty ones, and purges `purged`.
  async prepare({ port, fresh, purged }) {
    const channel = await channelAt(port);
    for (const queue of fresh) {
      await channel.deleteQueue(queue);
      await channel.assertQueue(queue, { arguments: { 'x-queue-type': 'quorum' } });
    }
    for (const queue of purged) await channel.purgeQueue(queue);
    process.exit();
  },
  async publish({ port, exchange, key, count, size, apart_ms: apartMs }) {
    const channel = await channelAt(port);
    const window = Math.min(500, Math.ceil(2 ** 25 / size));
    const body = Buffer.alloc(size, ' ');
    for (let sent = 1; sent <= count; sent++) {
      if (apartMs) await sleep(apartMs);
      if (apartMs) body.write(`${nowMs().toFixed(3)} `);
      channel.publish(exchange, key, body, { persistent: true });
      if (sent % window === 0 || sent === count) await channel.waitForConfirms();
    }
    process.exit();
  },
  post: (given) => consume(given, (body, ack) => post(given.service, body, (it) => it.resume().on('end', ack))),
  step: (given) => consume(given, (body, ack, channel) => post(given.service, body, async (answer) => {
    channel.sendToQueue(given.next, await buffer(answer), { persistent: true }, (nack) => nack || ack());
  })),
  command: (given) => consume(given, (body, ack) => {
    const [program, ...words] = given.command;
    spawn(program, words, { stdio: ['pipe', 'inherit', 'inherit'] }).on('close', ack).stdin.end(body);
  }),
  consume(given) {
    const done = stopwatch(given);
    return consume(given, (body, ack) => {
      ack();
      done(body);
    });
  },
  // With `prefers`, an ack may bring the next message.
  receive({ socket, queue, workers, count, prefers, delays }) {
    const done = stopwatch({ count, delays });
    const headers = prefers ? { Prefer: 'consumer' } : {};
    // The lease of the answer's message, if it has one.
    const ask = (path) => new Promise((resolve) => post({ socketPath: socket, path, headers }, '', (answer) => {
      if (answer.statusCode > 204) throw new Error(`${path}: ${answer.statusCode}`);
      const pieces = [];
      answer.on('data', (piece) => pieces.push(piece));
      answer.on('end', () => resolve({ lease: answer.headers['bellhop-lease'], body: Buffer.concat(pieces) }));
    }));
    Array.from({ length: workers }, async () => {
      for (let message = {}; ;) {
        message = await ask(message.lease ? `/v1/leases/${message.lease}/ack` : `/v1/queues/${queue}/receive?wait=1m`);
        if (message.lease) done(message.body);
      }
    });
  },
  // Adds 1 ms in each direction. Unlike relay.py, it needs no threads for each connection.
  relay({ port, to }) {
    net.createServer({ noDelay: true }, (near) => {
      const far = net.connect({ port: to, host: '127.0.0.1', noDelay: true });
      for (const [source, sink] of [[near, far], [far, near]]) {
        source.on('data', (piece) => setTimeout(() => sink.write(piece), 1));
        source.on('error', () => {}).on('close', () => setTimeout(() => sink.destroy(), 5));
      }
    }).listen(port, '127.0.0.1');
  },
};

modes[process.argv[2]](JSON.parse(process.argv[3]));
