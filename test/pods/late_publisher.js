// Like the example's publisher, but it sends ten more scans after SIGTERM, as a service does that finishes its work.
const crypto = require('crypto');
const amqp = require('amqplib');

let left = Infinity;
process.on('SIGTERM', () => { left = Math.min(left, 10); });

async function main() {
  const connection = await amqp.connect('amqp://localhost', { path: process.env.AMQP_SOCKET });
  const channel = await connection.createConfirmChannel();
  while (left-- > 0) {
    const scan = crypto.randomBytes(100_000);
    channel.publish('orders', 'order.new', scan);
    await channel.waitForConfirms();
    console.log(`published, SHA-256 ${crypto.createHash('sha256').update(scan).digest('hex')}`);
    await new Promise((go) => setTimeout(go, 1000));
  }
  await connection.close();
}

main().catch((error) => { console.error(String(error)); process.exit(1); });
