# The example's service.
FROM python:3.15-slim
RUN pip install --no-cache-dir pika==1.5.2
COPY pika_unix.py compose/orders.py /app/
CMD ["python", "/app/orders.py"]
