// An amqplib RPC server that appends a word. It acknowledges first, and copies the request's headers.
// Arguments: a URL, a queue and the word.
'use strict';

const [url, queue, word] = process.argv.slice(2);

(async () => {
  const channel = await (await require('amqplib').connect(url)).createChannel();
  await channel.prefetch(1);
  await channel.consume(queue, (message) => {
    const { replyTo, correlationId, headers } = message.properties;
    channel.ack(message);
    channel.sendToQueue(replyTo, Buffer.concat([message.content, Buffer.from(word)]), { correlationId, headers });
  });
})();
