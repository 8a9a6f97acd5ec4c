apiVersion: v2
name: bellhop
description: Adds bellhop, a sidecar for RabbitMQ, to the pods of your own chart
type: library
version: 0.15.0
appVersion: 0.15.0
keywords: [rabbitmq, amqp, sidecar, claim-check]
