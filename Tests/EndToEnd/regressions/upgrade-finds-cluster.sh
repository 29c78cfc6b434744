#!/usr/bin/env bash
# A node with an empty directory and no --cluster waits only briefly for a peer before it bootstraps alone. A peer's first
# request, which is the upgrade to a channel, must be enough for it to look for the cluster at that peer.
# shellcheck source=../lib.sh
source "$(dirname "$0")/../lib.sh"
python3 -u -m http.server --bind 127.0.0.1 --directory "$WORK" $((PORT + 1)) >/dev/null 2>"$WORK/probes" &
PID[2]=$!
within 20 get -o /dev/null "$(url 2)/"
"$PARLEY_BIN" serve --name n1 --listen "127.0.0.1:$PORT" --data-dir "$WORK/n1" \
    --heartbeat-interval 400ms --election-timeout 4s </dev/null >"$WORK/n1.log" 2>&1 &
PID[1]=$!
is_refused() {
    [ "$(status -H 'Connection: Upgrade' -H 'Upgrade: parley-channel/1' -H "Parley-Peer-Url: $(url 2)" \
        "$(url 1)/peer/channel?1-1-1")" = 503 ]
}
check "the starting node refuses the upgrade" within 20 is_refused
check "and probes its sender" within 20 grep -q /peer/ "$WORK/probes"
