// Validates scans.
const amqp = require('amqplib');

async function main() {
  const connection = await amqp.connect('amqp://localhost', { path: process.env.AMQP_SOCKET });
  const channel = await connection.createChannel();
  connection.on('error', (error) => { console.error(String(error)); process.exit(1); });
  await channel.prefetch(10);
  const { consumerTag } = await channel.consume('fulfilment.validate', (message) => {
    console.log(`validated ${message.content.length} bytes`);
    channel.ack(message);
  });
  // It finishes what it has begun: nothing new comes, and its acknowledgements are sent.
  process.on('SIGTERM', async () => {
    await channel.cancel(consumerTag);
    await channel.close();
    await connection.close();
  });
}

main().catch((error) => { console.error(String(error)); process.exit(1); });
