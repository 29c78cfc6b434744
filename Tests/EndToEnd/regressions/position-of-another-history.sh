#!/usr/bin/env bash
# A client waits for changes after a revision that this cluster never had, as after a restore from a backup. It must
# get an error or the new data, never "not modified" (hashicorp/consul#2621).
# shellcheck source=../lib.sh
source "$(dirname "$0")/../lib.sh"
start_all
wait_ready
future=$(($(get -X PUT "$(url 1)/kv/a" -d old | jq -e .revision) + 100000))
put_soon() { (sleep 0.5 && get -o /dev/null -X PUT "$(url 1)/kv/a" -d "$1") & writer=$!; }
is_data_or_error() { [[ $1 == 200 || $1 == [45]?? ]]; }

put_soon new
code=$(status "$(url 1)/kv/a?wait=3s&after=$future")
wait "$writer"
check "a long poll for a key that changes gets data or an error ($code)" is_data_or_error "$code"
code=$(status "$(url 1)/kv?prefix=a&wait=1s&after=$future")
check "so does a long poll for a prefix ($code)" is_data_or_error "$code"

put_soon newer
code=$(curl -sN -m 3 -o "$WORK/events" -w '%{http_code}' -H 'Accept: text/event-stream' -H "Last-Event-ID: $future" \
    "$(url 1)/watch?key=a" || true) # the stream ends only at the timeout
wait "$writer"
has_event_or_error() { [ "$code" -ge 400 ] || grep -q '"type":"put"' "$WORK/events"; }
check "and so does an event stream ($code)" has_event_or_error
