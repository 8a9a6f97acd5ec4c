// rhea, under the commands of ../libraries.py.
'use strict';
const readline = require('node:readline');
const rhea = require('rhea');

const LETTERS = '0123456789abcdefghijklmnopqrstuvwxyz_';
const textOf = (size) => ''.padEnd(size, LETTERS);

const [host, port] = process.argv[2].split(':');
const connection = rhea.connect({
  host, port, hostname: `vhost:${process.argv[3]}`, username: 'guest', password: 'guest', reconnect: false,
});
const links = {};

// Every event checks the condition that the current command waits for.
let check = () => {};
const until = (condition) => new Promise((resolve) => (check = () => condition() && resolve())());
for (const event of ['connection_open', 'connection_close', 'sender_open', 'sendable', 'sender_close',
  'receiver_open', 'receiver_close', 'receiver_flow', 'settled', 'sender_error', 'receiver_error']) {
  connection.on(event, () => setImmediate(() => check()));
}
connection.on('message', ({ receiver, message, delivery }) => {
  receiver.messages.push(message);
  receiver.unsettled.push(delivery);
  setImmediate(() => check());
});

function compose(kind, size, to) {
  const text = textOf(size);
  const body = {
    data: rhea.message.data_section(Buffer.from(text)), sequence: rhea.message.sequence_section([text]),
    binary: Buffer.from(text), string: text, list: [text], map: { text }, null: null,
  }[kind];
  return {
    body, to, durable: true, message_id: Buffer.alloc(16, 7), correlation_id: 8, subject: 'scan',
    application_properties: { pages: 3, key: rhea.types.wrap_uuid(Buffer.alloc(16, 9)) },
    message_annotations: { 'x-opt-shop': 'one' },
  };
}

function kindAndText(body) {
  if (body === null || body === undefined) return ['null', ''];
  if (body.typecode === 0x75) return ['data', body.content.toString()];
  if (body.typecode === 0x76) return ['sequence', body.content[0]];
  if (Buffer.isBuffer(body)) return ['binary', body.toString()];
  if (Array.isArray(body)) return ['list', body[0]];
  return typeof body === 'string' ? ['string', body] : ['map', body.text];
}

function keep(name, link) {
  return links[name] = Object.assign(link, { messages: [], unsettled: [] });
}

async function attached(link, isReady) {
  await until(() => link.error || isReady());
  return link.error ? `refused ${link.error.condition}` : 'attached';
}

async function nextMessage(name) {
  await until(() => links[name].messages.length);
  return links[name].messages.shift();
}

const commands = {
  sender(name, address, mode) {
    const options = { name, target: { address }, snd_settle_mode: mode === 'settled' ? 1 : 0 };
    const link = keep(name, connection.open_sender(options));
    return attached(link, () => link.sendable());
  },
  receiver(name, address, mode, offset) {
    const key = 'rabbitmq:stream-offset-spec';
    const filter = offset && { [key]: rhea.types.wrap_described(rhea.types.wrap_ulong(Number(offset)), key) };
    const link = keep(name, connection.open_receiver({
      name, source: { address, filter }, snd_settle_mode: mode === 'settled' ? 1 : 0, credit_window: 0,
      autoaccept: false,
    }));
    return attached(link, () => link.is_remote_open() && link.source?.address);
  },
  send(name, kind, size, to) {
    links[name].unsettled.push(links[name].send(compose(kind, Number(size), to)));
    return 'sent';
  },
  async outcome(name) {
    const delivery = links[name].unsettled.shift();
    await until(() => delivery.remote_settled);
    return delivery.remote_state.constructor.composite_type;
  },
  credit(name, count) {
    links[name].drain = false;
    links[name].add_credit(Number(count));
    return 'ok';
  },
  async drain(name, count) {
    links[name].add_credit(Number(count));
    links[name].drain_credit();
    await until(() => links[name].credit === 0);
    return 'drained';
  },
  async receive(name) {
    const { body, ...rest } = await nextMessage(name);
    const [kind, text] = kindAndText(body);
    return [kind, text.length, text === textOf(text.length) ? 'intact' : 'damaged',
      rest.message_annotations?.['x-acemq-attempt'] ?? 1, rest.reply_to ?? '-', JSON.stringify(rest)].join(' ');
  },
  async settle(name, outcome) {
    const method = { accepted: 'accept', released: 'release', rejected: 'reject', modified: 'modified' }[outcome];
    links[name].unsettled.shift()[method]();
    await new Promise(setImmediate);  // rhea may join the dispositions of one tick, whatever their outcomes
    return 'ok';
  },
  async manage(method, path) {
    if (!links.requests) {
      const address = '/management';
      const pair = { name: 'management', source: { address }, target: { address }, snd_settle_mode: 1,
        properties: { paired: true }, credit_window: 0, autoaccept: false };
      // rhea files a session's links by name, and these two must have the same.
      const session = connection.create_session();
      session.begin();
      keep('requests', session.attach_sender({ ...pair }));
      await until(() => links.requests.is_remote_open());
      session.links.requests = session.links.management;
      keep('answers', session.attach_receiver({ ...pair }));
      await until(() => links.requests.sendable() && links.answers.is_remote_open());
    }
    links.answers.add_credit(1);
    await new Promise(setImmediate);  // the credit must be there before the request
    const body = method === 'PUT' ? { durable: true } : null;
    links.requests.send({ body, message_id: '1', to: path, subject: method, reply_to: '$me' });
    return (await nextMessage('answers')).subject;
  },
  async close() {
    connection.close();
    await until(() => !connection.is_remote_open());
    return 'closed';
  },
};

(async () => {
  await until(() => connection.is_open());
  console.log('open');
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [command, ...words] = line.split(' ').map((word) => (word === '-' ? undefined : word));
    console.log(await commands[command](...words));
  }
})();
