#!/usr/bin/env bash
# A node runs an hour ahead, and restarts with the right time. Its peers must not take it for its earlier process.
# shellcheck source=../lib.sh
source "$(dirname "$0")/../lib.sh"
libraries=(/usr/lib/*/faketime/libfaketimeMT.so.1)
if [ ! -e "${libraries[0]}" ]; then
    skip "needs libfaketime"
    exit 0
fi
# The library changes the environment, after which the program can't find its arguments. A shell in between avoids that.
printf '#!/bin/sh\nexec "%s" "$@"\n' "$PARLEY_BIN" >"$WORK/parley"
chmod +x "$WORK/parley"
start 1
start 2
PARLEY_BIN=$WORK/parley LD_PRELOAD=${libraries[0]} FAKETIME=+1h FAKETIME_DONT_FAKE_MONOTONIC=1 start 3
wait_ready
arrives() { # arrives FROM TO
    get "$(url "$1")/messages/n$2?delivery=reliable" -d "from-$1" >/dev/null &&
        says "from-$1" get -m 30 "$(url "$2")/inbox/n$2?wait=20s&ack=auto"
}
check "a message reaches the node that is ahead" arrives 1 3
end TERM 3
start 3
wait_ready
check "after its restart, it reaches its peers" arrives 3 1
check "and they reach it" arrives 1 3
