// A service with OpenTelemetry's automatic instrumentation of amqplib.
//
//   service.js SOCKET VHOST publish       starts one run
//   service.js SOCKET VHOST work QUEUE    does one step, and sends its result on
const { OTLPTraceExporter } = require('@opentelemetry/exporter-trace-otlp-http');
const { AmqplibInstrumentation } = require('@opentelemetry/instrumentation-amqplib');
const { NodeTracerProvider, SimpleSpanProcessor } = require('@opentelemetry/sdk-trace-node');

const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(new OTLPTraceExporter())] });
provider.register();
new AmqplibInstrumentation().setTracerProvider(provider);
const amqp = require('amqplib');

async function main(path, vhost, role, queue) {
  const connection = await amqp.connect(`amqp://localhost/${vhost}`, { path });
  const channel = await connection.createConfirmChannel();
  await new Promise((resolve, reject) => {
    const confirmed = (error) => (error ? reject(error) : resolve());
    if (role === 'publish') return channel.publish('orders', 'new', Buffer.from('order'), {}, confirmed);
    return channel.consume(queue, (message) => {
      channel.publish('bellhop.next', '', message.content, { headers: message.properties.headers }, (error) => {
        channel.ack(message);
        confirmed(error);
      });
    });
  });
  await channel.close();
  await connection.close();
  await provider.shutdown();
}

main(...process.argv.slice(2));
