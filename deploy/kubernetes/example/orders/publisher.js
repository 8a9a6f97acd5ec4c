// Publishes a scan of BYTES each second, or COUNT of them at once, with confirms.
const crypto = require('crypto');
const amqp = require('amqplib');

const count = Number(process.env.COUNT || 0);
const bytes = Number(process.env.BYTES || 200_000);
let ending = false;
process.on('SIGTERM', () => { ending = true; });

async function main() {
  const connection = await amqp.connect('amqp://localhost', { path: process.env.AMQP_SOCKET });
  const channel = await connection.createConfirmChannel();
  for (let number = 1; !ending && (count === 0 || number <= count); number++) {
    const scan = crypto.randomBytes(bytes);
    channel.publish('orders', 'order.new', scan, { contentType: 'image/tiff' });
    await channel.waitForConfirms();
    console.log(`published ${number}, SHA-256 ${crypto.createHash('sha256').update(scan).digest('hex')}`);
    if (count === 0) await new Promise((go) => setTimeout(go, 1000));
  }
  await connection.close();
}

main().catch((error) => { console.error(String(error)); process.exit(1); });
