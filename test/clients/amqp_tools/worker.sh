#!/bin/bash
# The worker of test_worker_lives.py. amqp-consume acknowledges if its command succeeds. It cannot reject, so each
# message gets a connection of its own, whose end hands a failed one back.
url="amqp://guest:guest@$1"
shift
exec 3<&0
for queue; do
  while true; do
    # shellcheck disable=SC2016  # the inner shell expands it
    amqp-consume -u "$url" -q "$queue" -c 1 -p 1 -- bash -c 'echo "$(cat)"; read -r act <&3; [ "$act" = ack ]' ||
      sleep 0.1
  done &
done
wait
