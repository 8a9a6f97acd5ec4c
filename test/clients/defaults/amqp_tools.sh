#!/bin/bash
# amqp-tools with their defaults: each publish has its own connection. ../default_services.py describes the program.
set -e
export url=$1 results=$2
if [ $# -gt 2 ]; then
  # shellcheck disable=SC2016  # the inner shell expands it
  exec amqp-consume -u "$url" -q "$3" -- bash -c '
    body=$(cat); echo "${body:0:8}"; read -r _ <&3
    printf %s "$body" | amqp-publish -u "$url" -r "$results" || true' 3<&0
fi
while read -r path; do
  amqp-publish -u "$url" -r "$results" <"$path"
  echo sent
done
