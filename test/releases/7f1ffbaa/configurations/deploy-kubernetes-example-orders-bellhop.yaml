# The configuration of bellhop in these pods. Change it with `kubectl apply -k`: some time later (the kubelet looks about
# once a minute) bellhop reads it, and says in its log whether it is in use.
include: [shared/pipelines.yaml]
service: orders
broker:
  url: amqp://rabbitmq:5672
  username: ${file:/run/secrets/bellhop/username}
  password: ${file:/run/secrets/bellhop/password}
stores:
  # A volume that all pods mount. Or a bucket, which needs no volume:
  #   { type: s3, endpoint: "https://s3.example.com", bucket: claims, access_key: "${file:/run/secrets/bellhop/access_key}",
  #     secret_key: "${file:/run/secrets/bellhop/secret_key}" }
  claims: { type: filesystem, path: /var/lib/bellhop/claims, retention: 30d, timeout: 2m }
claim_check:
  threshold: 64KiB
  inline_fallback: 8MiB # through the broker while the store is down
limits:
  drain_timeout: 20s # part of the pod's terminationGracePeriodSeconds
admin:
  tcp: "0.0.0.0:9419" # for the PodMonitor
  watch: true
log:
  format: json
