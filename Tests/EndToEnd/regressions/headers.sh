#!/usr/bin/env bash
# Headers and long keys as JavaScript clients and proxies send them.
# shellcheck source=../lib.sh
source "$(dirname "$0")/../lib.sh"
NODES=1
start 1
wait_ready
content_type() { curl -s -m 10 -o /dev/null -w '%{content_type}' -H "Accept: $1" "$(url 1)$2" | cut -d';' -f1; }
same "a client that prefers JSON gets errors as JSON" application/problem+json \
    "$(content_type 'application/json, text/plain, */*' /kv/none)"
same "and /leader too" application/json "$(content_type 'application/json, text/plain, */*' /leader)"
same "q=0 excludes a type" application/problem+json "$(content_type 'application/json, text/plain;q=0' /kv/none)"

# A compressing proxy weakens ETags. If those never matched, long polls behind it would spin.
revision=$(get -X PUT "$(url 1)/kv/a" -d 1 | jq -e .revision)
same "a weak ETag matches in If-None-Match" 304 "$(status -H "If-None-Match: W/\"$revision\"" "$(url 1)/kv/a?wait=1s")"

key=$(jq -rn '"ж" * 2000 | @uri')
same "a key of 4,000 bytes is accepted although its percent-encoding is longer" 201 "$(status -X PUT "$(url 1)/kv/$key" -d 1)"
