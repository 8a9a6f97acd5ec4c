#   docker build -t billing:1 deploy/kubernetes/example/billing
FROM python:3.15-slim
WORKDIR /service
RUN pip install --no-cache-dir pika==1.5.2
COPY invoice.py ./
USER 1000:1000
