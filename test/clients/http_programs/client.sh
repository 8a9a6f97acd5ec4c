#!/bin/bash
# One request by curl. ../test_http_clients.py says what the arguments are.
address=$1 method=$2 target=$3 file=$4
shift 4
case $address in
  /*) options=(--unix-socket "$address" "http://bellhop$target") ;;
  *) options=("http://$address$target") ;;
esac
for header; do options+=(--header "$header"); done
# --upload-file streams; --data-binary reads the whole file into memory.
if [ -n "$file" ]; then options+=(--upload-file "$file"); fi
exec curl --silent --show-error --noproxy '*' --request "$method" --dump-header /dev/stderr "${options[@]}"
