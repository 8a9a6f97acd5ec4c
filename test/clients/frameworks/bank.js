// What the Node workers share, as bank.py does for Python.
const fs = require('fs');

const [url, queue, ledger] = process.argv.slice(2);

function attempt(order) {
  const tries = fs.readFileSync(ledger, 'utf8').split('\n').filter((line) => line.startsWith(`${order.name} `)).length;
  const act = order.acts.slice(0, tries + 1).pop();
  fs.appendFileSync(ledger, `${order.name} ${act}\n`);
  if (act === 'die') process.kill(process.pid, 'SIGKILL');
  if (act === 'fail') throw new Error('the bank is away');
  return act;
}

module.exports = { url, queue, attempt };
