#!/usr/bin/env bash
# tour.sh URL: appends to demo/visitors without losing a concurrent update, then prints the changes under demo/.
# It needs curl 7.84, and the key: curl -X PUT -d me $URL/v1/kv/demo/visitors. A line {} is a heartbeat.
set -eu
key=$1/v1/kv/demo/visitors status=412 id=

while [[ $status == 412 ]]; do # somebody else wrote first
  got=$(curl -fsS -w '\n%header{etag}' "$key")
  status=$(curl -sS -o /dev/null -w '%{http_code}' -X PUT -H "If-Match: ${got##*$'\n'}" --data-raw "${got%$'\n'*} curl" "$key")
done
[[ $status == 204 ]] || { echo "PUT failed with $status" >&2; exit 1; }

while true; do # resumes after the last complete event
  while IFS= read -r line; do
    case $line in
    *'"retryable":false'*) echo "$line" >&2; exit 1 ;; # a refusal, which a retry would not change
    'data: '*) data=${line#data: } ;;
    'id: '*) id=${line#id: }; echo "$data" ;;
    esac
  done < <(curl -sSN --speed-time 30 -H "Last-Event-ID: $id" "$1/v1/watch?prefix=demo/")
  sleep 1
done
