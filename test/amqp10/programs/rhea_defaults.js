// A worker of rhea with its default settings: it accepts by itself, and ignores outcomes.
//
//     rhea_defaults.js ADDRESS VHOST work FROM TO BYTES    sends a result of that size for each job
const rhea = require('rhea');

const [address, vhost, , from, to, bytes] = process.argv.slice(2);
const [host, port] = address.split(':');
const connection = rhea.connect({ host, port, username: 'guest', password: 'guest', hostname: `vhost:${vhost}` });
const results = connection.open_sender(to);
connection.open_receiver(from).on('message', ({ message }) => {
  const result = Buffer.alloc(Number(bytes), ' ');
  message.body.content.copy(result);
  results.send({ durable: true, body: rhea.message.data_section(result) });
});
