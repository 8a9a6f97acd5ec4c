#   docker build -t orders:1 deploy/kubernetes/example/orders
FROM node:22-slim
WORKDIR /service
RUN npm install amqplib@0.10
COPY *.js ./
USER 1000:1000
