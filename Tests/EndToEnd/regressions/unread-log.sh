#!/usr/bin/env bash
# The reader of a node's log pauses, as a pager or a slow log driver does. The node must keep serving.
# shellcheck source=../lib.sh
source "$(dirname "$0")/../lib.sh"
NODES=1
mkfifo "$WORK/pipe"
exec 3<>"$WORK/pipe" # keeps the pipe open without reading it
"$PARLEY_BIN" serve --name n1 --listen "127.0.0.1:$PORT" --data-dir "$WORK/n1" --log-level debug </dev/null 2>"$WORK/pipe" &
PID[1]=$!
wait_ready
# Each traced request logs a line, and 700 lines are more than a pipe holds.
same "700 requests are answered" 700 "$(
    curl -s -m 2 --fail-early -o /dev/null -w '%{http_code}\n' \
        -H 'traceparent: 00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01' "$(url 1)/kv/[1-700]" | grep -cx 404
)"
