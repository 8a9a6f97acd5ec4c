# The values of the release billing. Put your own role, broker, region and bucket here.
command: [python3, billing.py]
serviceAccount:
  annotations:
    eks.amazonaws.com/role-arn: arn:aws:iam::111122223333:role/billing
bellhop:
  config: |
    service: billing
    listen:
      - unix: /run/bellhop/bellhop.sock
      - { tcp: "127.0.0.1:5673", anonymous: true } # the pod's own loopback address
    broker:
      url: amqp://rabbitmq:5672
      username: ${file:/run/secrets/bellhop/username}
      password: ${file:/run/secrets/bellhop/password}
    stores:
      claims:
        type: s3
        region: us-east-1
        bucket: s3://acme-claims/bellhop/
        retention: 30d
        timeout: 10s # a silent bucket then holds a publish for about one minute instead of three
        encrypt:
          recipients: ["${file:/run/secrets/bellhop/age-key.pub}"]
          identities: ["${file:/run/secrets/bellhop/age-key}"]
    claim_check:
      threshold: 1MiB
      inline_fallback: 0 # even while the bucket is down, no large body reaches the broker unencrypted
    queues:
      - { match: invoices, retry: [10s, 1m] }
    admin:
      tcp: "0.0.0.0:9419"
      watch: true # also reloads a changed Secret
    log:
      format: json
