#   docker build -t shop:1 deploy/helm/example/image
FROM python:3.15-slim
WORKDIR /service
RUN pip install --no-cache-dir pika==1.5.2
COPY *.py ./
USER 1000:1000
