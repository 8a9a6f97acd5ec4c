// A NestJS application with golevelup's @RabbitRPC, which rejects a delivery with another routing key.
const { Injectable, Module } = require('@nestjs/common');
const { NestFactory } = require('@nestjs/core');
const { RabbitMQModule, RabbitRPC } = require('@golevelup/nestjs-rabbitmq');
const { url, queue, attempt } = require('./bank');

class Billing {
  charge(order) {
    attempt(order);
    return order;
  }
}
RabbitRPC({ exchange: 'shop', routingKey: 'order.new', queue })(
  Billing.prototype, 'charge', Object.getOwnPropertyDescriptor(Billing.prototype, 'charge'));
Injectable()(Billing);

const rabbit = RabbitMQModule.forRoot({
  uri: url,
  exchanges: [{ name: 'shop', type: 'topic' }],
  connectionInitOptions: { timeout: 60000 },
  connectionManagerOptions: { heartbeatIntervalInSeconds: 60 },
});
class App {}
Module({ imports: [rabbit], providers: [Billing] })(App);

NestFactory.createApplicationContext(App);
