#!/usr/bin/env bash
# Topics and inboxes beside NATS JetStream, in turns, each with three replicas that sync every write.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
nats=$(tool nats)/usr/sbin/nats-server
no_output "the load generator is formatted" gofmt -l "$(dirname "$0")/topics-speed"
go build -o "$WORK/load" "$(dirname "$0")/topics-speed/main.go"
export PARLEY_THREADS=${THREADS:-1}
start_all --memory-limit 4GiB
wait_ready
for i in $NODES; do
    cat >"$WORK/nats$i.conf" <<END
server_name: s$i
listen: 127.0.0.1:$((PORT + 9 + i))
jetstream { store_dir: "$WORK/nats$i", sync_interval: always }
cluster { name: c, listen: 127.0.0.1:$((PORT + 19 + i)), routes: [nats://127.0.0.1:$((PORT + 20)), nats://127.0.0.1:$((PORT + 21))] }
END
    "$nats" -c "$WORK/nats$i.conf" >"$WORK/nats$i.log" 2>&1 &
    PID[1$i]=$!
done
nats_is_ready() { timeout 10 "$WORK/load" nats $((PORT + 10)) ready publish 1 1 256 >/dev/null 2>&1; }
within 60 nats_is_ready
"$nats" --version

retain() { get -X PUT "$(url 1)/topics/$1" --json "{\"max_bytes\":$2}" >/dev/null; }
load() { "$WORK/load" "${SYSTEM:-parley}" "$PORT" "$@"; }
compare() { # compare NAME TOPIC MODE CLIENTS MESSAGES BYTES
    local ours theirs
    ours=$(load "${@:2}")
    theirs=$("$WORK/load" "${PEER:-nats}" $((PORT + 10)) "${@:2}")
    check "$(awk -v name="$1" -v a="$ours" -v b="$theirs" 'BEGIN { printf "%s: %d / %d a second, ratio %.1f", name, a, b, a / b }')" \
        test "$ours" -gt 0 -a "$theirs" -gt 0
}
for round in $(seq "${ROUNDS:-3}"); do
    for size in 256:12800 65536:640; do
        bytes=${size%:*} count=${size#*:} topic=t$round-$bytes
        retain "$topic" $((512 << 20))
        compare "$bytes bytes, 64 publishers" "$topic" publish 64 "$count" "$bytes"
        compare "$bytes bytes, 2 publishers with batches" "$topic" batch 2 "$count" "$bytes"
        compare "$bytes bytes, 1 subscriber" "$topic" deliver 1 $((2 * count)) "$bytes"
        compare "$bytes bytes, 100 subscribers" "$topic" deliver 100 $((count / 2)) "$bytes"
        get -X DELETE "$(url 1)/topics/$topic" >/dev/null
    done
    # Both sends together must fit into an inbox.
    for size in 256:4480 65536:64; do
        bytes=${size%:*} count=${size#*:} name=i$round-$bytes
        SYSTEM=inbox PEER=workqueue compare "inbox, $bytes bytes, 64 senders" "$name" publish 64 "$count" "$bytes"
        SYSTEM=inbox PEER=workqueue compare "inbox, $bytes bytes, 2 senders with batches" "$name" batch 2 "$count" "$bytes"
        SYSTEM=inbox PEER=workqueue compare "inbox, $bytes bytes, 1 reader" "$name" deliver 1 $((2 * count)) "$bytes"
    done
done

for i in $NODES; do end KILL "1$i"; done
ticks() { local i; for i in $NODES; do cat "/proc/${PID[$i]}/stat"; done | awk '{ sum += $14 + $15 } END { print sum }'; }
# The topic is full, so each message also removes one.
cost() { # cost RETAINED: prints the nodes' CPU microseconds to publish and deliver a message
    local before count=100000
    retain "r$1" $(($1 * (256 + 128)))
    load "r$1" batch 2 "$1" 256 >/dev/null
    sleep 5
    before=$(ticks)
    load "r$1" publish 64 $count 256 >/dev/null
    load "r$1" deliver 10 $((count / 10)) 256 >/dev/null
    echo $((($(ticks) - before) * 1000000 / $(getconf CLK_TCK) / count))
}
small=$(cost 10000)
large=$(cost 1000000)
check "a message costs $small µs among 10,000, and $large µs among a million" test "$large" -le $((small * 5 / 4))
