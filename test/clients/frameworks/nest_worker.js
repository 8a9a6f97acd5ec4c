// A NestJS microservice. With --unwrap it also takes another one's reply as a request.
// Decorators are called as functions, so that no compiler is needed.
const { Controller, Module } = require('@nestjs/common');
const { NestFactory } = require('@nestjs/core');
const { Ctx, MessagePattern, Payload, RpcException, Transport } = require('@nestjs/microservices');
const { url, queue, attempt } = require('./bank');

class Billing {
  charge(order, context) {
    try {
      attempt(order);
      return order;
    } catch (error) {
      throw new RpcException(error.message);
    } finally {
      context.getChannelRef().ack(context.getMessage());
    }
  }
}
Payload()(Billing.prototype, 'charge', 0);
Ctx()(Billing.prototype, 'charge', 1);
MessagePattern('charge')(Billing.prototype, 'charge', Object.getOwnPropertyDescriptor(Billing.prototype, 'charge'));
Controller()(Billing);

class App {}
Module({ controllers: [Billing] })(App);

const unwrap = process.argv.includes('--unwrap') && {
  deserializer: { deserialize: (m) => (m.pattern ? m : { id: 'any', pattern: 'charge', data: m.response }) },
};
NestFactory.createMicroservice(App, {
  transport: Transport.RMQ,
  options: {
    urls: [url], queue, noAck: false, prefetchCount: 10, socketOptions: { heartbeatIntervalInSeconds: 60 }, ...unwrap,
  },
}).then((app) => app.listen());
