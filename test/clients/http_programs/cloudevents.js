// CloudEvents in binary mode, by the CloudEvents SDK. With EVENT (JSON) it publishes; without, it receives and prints one.
//   node cloudevents.js SOCKET QUEUE [EVENT]
const { CloudEvent, HTTP } = require('cloudevents');
const { Agent, fetch } = require('undici');

async function main(socketPath, queue, event) {
  const options = { method: 'POST', dispatcher: new Agent({ connect: { socketPath } }) };
  const url = `http://bellhop/v1/queues/${queue}`;
  if (event) {
    const answer = await fetch(url, { ...options, ...HTTP.binary(new CloudEvent(JSON.parse(event))) });
    return console.log(answer.status, await answer.text());
  }
  const answer = await fetch(`${url}/receive?wait=20s`, options);
  const received = HTTP.toEvent({ headers: Object.fromEntries(answer.headers), body: await answer.text() });
  received.validate();
  console.log(JSON.stringify(received));
}

main(...process.argv.slice(2));
