// A plain amqplib publisher without any reconnect code. Arguments: socket, queue, its name, its life.
// It publishes a message for each line "NUMBER SIZE" that it reads, and prints "ack NUMBER" or "nack NUMBER".
const amqp = require('amqplib');
const readline = require('readline');
const [path, queue, publisher, life] = process.argv.slice(2);

(async () => {
  const connection = await amqp.connect('amqp://localhost', { path });
  connection.on('close', () => process.exit(1));
  connection.on('error', () => process.exit(1));
  const channel = await connection.createConfirmChannel();
  await channel.assertQueue(queue, { durable: true, arguments: { 'x-queue-type': 'quorum' } });
  console.log('ready 0');
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [number, size] = line.split(' ').map(Number);
    channel.sendToQueue(queue, Buffer.alloc(size, `${number},`), { persistent: true, headers: { publisher, life, number } },
      (error) => console.log(`${error ? 'nack' : 'ack'} ${number}`));
  }
  process.exit(0);
})();
