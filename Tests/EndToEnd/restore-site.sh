#!/usr/bin/env bash
# The loss of a whole site, with TLS, users and backups in SeaweedFS: all nodes are killed under writes, and one command
# per node restores every namespace.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/seaweed-lib.sh
. "$(dirname "$0")/seaweed-lib.sh"
MAX_LOSS_MS=5000
certs=$WORK/certs
bucket=s3://backups/parley
namespaces=(default carts orders)

url() { echo "https://127.0.0.1:$((PORT + $1 - 1))"; }
parley() { "$PARLEY_BIN" "$@" --endpoints "$(endpoints)"; }
milliseconds() { date +%s%3N; }
up() { # up CLUSTER_NAME NODE...
    local i
    for i in "${@:2}"; do
        start "$i" --tls-cert "$certs/n$i.crt" --tls-key "$certs/n$i.key" --tls-ca "$certs/ca.crt" --cluster-name "$1" \
            --backup-to "$bucket" --backup-every 1m
    done
    wait_ready
}
restore() { "$PARLEY_BIN" restore "$bucket" --name "n$1" --data-dir "$WORK/n$1" --cluster "$(cluster)" --cluster-name "$2" "${@:3}"; }
has_spans() { "$PARLEY_BIN" backup list "$bucket" --json 2>/dev/null | json_holds "[.items[] | select(.from)] | length == $1"; }
lag_ms() { # the largest lag that a node reports
    local i
    for i in 1 2 3; do get -H "Authorization: Bearer $PARLEY_AUTH_TOKEN" "$(url $i)/metrics"; done |
        awk '$1 == "parley_backup_lag_seconds" && $2 > lag { lag = $2 } END { printf "%d", lag * 1000 + 1 }'
}
# Logs the time of each acknowledgement and its key, until the cluster is gone.
writer() {
    local n
    for ((n = 0; n < 100000; n++)); do
        get -m 5 -X PUT -H "Authorization: Bearer $PARLEY_AUTH_TOKEN" "$(url $((n % 3 + 1)))/ns/$1/kv/w/$n" -d "$n" >/dev/null 2>&1 || continue
        echo "w/$n $(milliseconds)" >>"$WORK/acknowledged-$1"
    done
}

"$PARLEY_BIN" certs "$certs" --node n1=127.0.0.1 --node n2=127.0.0.1 --node n3=127.0.0.1 >/dev/null
export PARLEY_TIMEOUT=60s CURL_CA_BUNDLE=$certs/ca.crt PARLEY_CA=$certs/ca.crt
start_seaweed

up first 1 2 3
PARLEY_AUTH_TOKEN=$(parley auth bootstrap)
export PARLEY_AUTH_TOKEN
parley auth enable >/dev/null
parley ns create carts --shards 4 >/dev/null
parley ns create orders >/dev/null
parley ns create idle >/dev/null
# Enough data for a multipart upload and for several ranges in a download.
head -c 900000 /dev/urandom >"$WORK/large"
for n in $(seq 14); do parley put --ns idle "large/$n" --file "$WORK/large" >/dev/null; done
check "every store gets a span" within 90 has_spans 7
for name in "${namespaces[@]}"; do
    writer "$name" &
    PID[1${#PID[@]}]=$!
done
sleep "${WRITE_SECONDS:-70}"
scraped_at=$(milliseconds)
lag=$(lag_ms)
kill -KILL "${PID[1]}" "${PID[2]}" "${PID[3]}"
lost_at=$(milliseconds)
for i in "${!PID[@]}"; do [ "$i" = 9 ] || end KILL "$i"; done
rm -r "$WORK"/n[123]

began=$(milliseconds)
check "one command restores n1" restore 1 second
say "that took $(($(milliseconds) - began)) ms"
check "and n2" restore 2 second
up second 1 2
check "the new cluster writes to the same location" within 90 has_spans 14
check "a late node still chooses the old history" grep -q 'was ignored' <<<"$(restore 3 second 2>&1)"
up second 3

for name in "${namespaces[@]}"; do
    parley list --ns "$name" --prefix w/ --keys >"$WORK/restored-$name"
    first_lost=$(awk 'NR == FNR { kept[$1]; next } !($1 in kept) { print $2; exit }' "$WORK/restored-$name" "$WORK/acknowledged-$name")
    loss=$((lost_at - ${first_lost:-$lost_at}))
    say "$name: $(wc -l <"$WORK/restored-$name") of $(wc -l <"$WORK/acknowledged-$name") writes restored; the oldest lost one was $loss ms old"
    check "$name has writes" test -s "$WORK/restored-$name"
    check "$name has lost at most $MAX_LOSS_MS ms of them" test "$loss" -le "$MAX_LOSS_MS"
    check "and none from before the reported lag of $lag ms" test "${first_lost:-$lost_at}" -ge $((scraped_at - lag))
done
check "the idle namespace is complete" cmp "$WORK/large" <(get -H "Authorization: Bearer $PARLEY_AUTH_TOKEN" "$(url 3)/ns/idle/kv/large/14")
same "authentication is still on" 401 "$(status "$(url 3)/ns/orders/kv/w/1")"
check "all replicas agree" parley verify
