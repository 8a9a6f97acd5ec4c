#!/bin/sh
# One step of a pipeline, without an AMQP library: service.sh QUEUE [SOCKET]
queue=$1 socket=${2:-/run/bellhop/bellhop.sock}
post() { path=$1; shift; curl -sSf -X POST --unix-socket "$socket" "http://bellhop/v1/$path" "$@"; }
cd "$(mktemp -d)" || exit
while :; do
  lease=$(post "queues/$queue/receive?wait=20s&lease=5m" -o input -w '%header{bellhop-lease}') || { sleep 5; continue; }
  [ "$lease" ] || continue                                # nothing came
  tr a-z A-Z <input >result &&                            # the step's work
    post "leases/$lease/next" -T result ||                # to the next step; that acknowledges the input
    { post "leases/$lease/nack"; sleep 5; }               # or back to its queue
done
