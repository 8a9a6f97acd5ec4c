// See shop.py.
const fs = require('fs');
const util = require('util');

Error.stackTraceLimit = 50;
class StockError extends Error {}

function charge(depth, cause, customer, number) {
  if (depth > 0) charge(depth - 1, cause, customer, number);
  if (cause === 'duplicate') throw new RangeError(`E11000 duplicate key: { address: ${JSON.stringify(customer)} }`);
  if (cause === 'stock') throw new StockError(`item ${number} for ${customer.split(' ')[0]}@example.com`);
  if (cause === 'bug') fs.readFileSync(`${__dirname}/${customer}`);
  throw new Error(`order ${number} failed`, { cause: new Error(`Request failed with status code ${cause}`) });
}

for (const line of fs.readFileSync(0, 'utf8').trim().split('\n')) {
  const order = line.split('|');
  try {
    charge(30 + order[2] % 7, ...order);
  } catch (error) {
    if (process.argv[2]) throw error;
    process.stdout.write(util.inspect(error) + '\0');
  }
}
