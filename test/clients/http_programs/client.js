// One request by fetch (undici). ../test_http_clients.py says what the arguments are.
const fs = require('node:fs');
const { pipeline } = require('node:stream/promises');
const { Agent, Headers, fetch } = require('undici');

async function main(address, method, target, file, ...lines) {
  const isUnix = address.startsWith('/');
  const dispatcher = new Agent(isUnix ? { connect: { socketPath: address } } : {});
  const headers = new Headers(lines.map((line) => line.split(/: (.*)/, 2)));
  if (file && !headers.has('Transfer-Encoding')) headers.set('Content-Length', fs.statSync(file).size);
  headers.delete('Transfer-Encoding');
  const body = file ? fs.createReadStream(file, { highWaterMark: 1 << 20 }) : null;
  // Where it may follow a redirect, fetch keeps a copy of the whole body.
  const options = { dispatcher, method, headers, body, duplex: 'half', redirect: 'error', window: null };
  const answer = await fetch(`http://${isUnix ? 'bellhop' : address}${target}`, options);
  console.error(`HTTP/1.1 ${answer.status}`);
  for (const [name, value] of answer.headers) console.error(`${name}: ${value}`);
  if (answer.body) await pipeline(answer.body, process.stdout);
}

main(...process.argv.slice(2));
