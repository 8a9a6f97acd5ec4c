# bellhop's configuration. bellhop does not start before broker.url is yours. Then:
#
#     sudo bellhop check /etc/bellhop/bellhop.yaml     says what this file means, or what is wrong with it
#     sudo systemctl enable --now bellhop              starts bellhop, now and at each boot
#     sudo systemctl reload bellhop                    makes it read this file again
#
# Before the first start the check warns of two folders: the service makes them.
#
# `man bellhop.yaml` explains every key. A sample with all of them: /usr/share/doc/bellhop/config/bellhop.yaml

broker:
  # amqp://user:password@host:5672, or amqps://... for TLS. Without user:password each client's own go to the broker.
  url: EDIT-ME

# Bodies of 64 KiB or more go there. Every bellhop that has to do with the same messages needs the same store: a directory that
# all hosts mount, or a bucket. This one is for trials and for one host.
stores:
  claims:
    type: filesystem
    path: /var/lib/bellhop/claims
    # Payloads older than this are removed. Choose more than any message waits in a queue.
    retention: 30d
    # If a mount hangs for so long, publishes with confirms are nacked. Without this key they wait.
    timeout: 2m

# While the store is down, the broker carries bodies up to this size. Stay below its max_message_size.
claim_check:
  inline_fallback: 8MiB

# Where clients connect. Their users are members of the group bellhop (adduser USER bellhop).
listen:
  - unix: /run/bellhop/bellhop.sock
