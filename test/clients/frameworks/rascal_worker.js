// A rascal subscriber that recovers by republishing.
const { BrokerAsPromised } = require('rascal');
const { url, queue, attempt } = require('./bank');

async function main() {
  const audit = `${queue}.audit`;
  const broker = await BrokerAsPromised.create({
    vhosts: {
      shop: {
        connection: { url },
        exchanges: [audit],
        queues: [queue, audit],
        bindings: { audit: { source: audit, destination: audit } },
        publications: { audit: { exchange: audit }, own: { queue } },
        subscriptions: { orders: { queue } },
      },
    },
  });
  broker.on('error', console.error);
  const confirmed = (sent) => new Promise((resolve, reject) => sent.on('success', resolve).on('error', reject));
  const subscription = await broker.subscribe('orders');
  subscription.on('error', console.error).on('message', async (message, order, ackOrNack) => {
    try {
      const act = attempt(order);
      if (act === 'audit') await confirmed(await broker.forward('audit', message));
      if (act === 'spawn') await confirmed(await broker.publish('own', { name: 'fee', acts: ['charge'] }));
      ackOrNack();
    } catch (error) {
      ackOrNack(error, [{ strategy: 'republish', attempts: 2 }, { strategy: 'nack' }]);
    }
  });
}

main();
