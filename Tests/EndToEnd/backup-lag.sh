#!/usr/bin/env bash
# parley_backup_lag_seconds is small while backups work, and never below the age of a write that they lack.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
backups=$WORK/backups
schedule=(--backup-to "$backups" --backup-every 60s)

parley() { "$PARLEY_BIN" "$@" --endpoints "$(url 1)" >/dev/null; }
lag() { get "$(url "$1")${2:-}/metrics" | awk '$1 == "parley_backup_lag_seconds" { print $2 }'; } # lag NODE [PREFIX]
lag_is() { awk -v lag="$(lag "${@:2}")" "BEGIN { exit !(lag != \"\" && $1) }"; } # lag_is CONDITION NODE [PREFIX]
write() { get -X PUT "$(url 1)/ns/$1/kv/k" -d v >/dev/null; }
stays_small() { # stays_small NAMESPACE: under writes for eight seconds
    local i end=$((SECONDS + 8))
    while ((SECONDS < end)); do
        write "$1"
        for i in $NODES; do lag_is 'lag < 5' "$i" || { say "n$i: $(lag "$i")"; return 1; }; done
    done
}
covers_write() { lag_is "lag >= $((SECONDS - written - 1)) && lag < $((SECONDS - written + 5))" "$@"; }

start_all "${schedule[@]}"
wait_ready
check "the lag of a new cluster stays under 5 s" stays_small default
parley ns create shop
check "so does that of a new namespace" stays_small shop
check "it falls to zero without writes" within 10 lag_is 'lag == 0' 1
sleep 12
check "idle time does not count" stays_small shop

parley ns create solo --nodes n2
within 10 lag_is 'lag == 0' 2
mv "$backups/ns-solo" "$WORK/blocked"
touch "$backups/ns-solo"
write solo
written=$SECONDS
sleep 6
check "a replica counts a write that it can't copy" covers_write 2 /ns/solo
check "so does its node" covers_write 2
check "its other replicas do not" lag_is 'lag == 0' 2 /ns/shop
end KILL 2
start 2 "${schedule[@]}"
wait_ready
check "a restart does not reset the lag" covers_write 2
parley ns delete solo --confirm solo
within 30 grep -q 'ns-solo may lack the last writes' "$WORK/n2.log"
check "a pending final backup counts" covers_write 2
rm "$backups/ns-solo"
mv "$WORK/blocked" "$backups/ns-solo"
check "until it is complete" within 20 lag_is 'lag == 0' 2
end_all

# This store accepts connections, and never responds.
python3 -c 'import socket, sys, time; s = socket.create_server(("127.0.0.1", int(sys.argv[1]))); time.sleep(300)' $((PORT + 5)) &
PID[9]=$!
NODES=1
rm -rf "$WORK/n1"
start 1
wait_ready
end TERM 1
AWS_ENDPOINT_URL_S3=http://127.0.0.1:$((PORT + 5)) AWS_ACCESS_KEY_ID=id AWS_SECRET_ACCESS_KEY=secret \
    start 1 --backup-to s3://bucket/parley --backup-every 60s
wait_ready
write default
written=$SECONDS
sleep 6
check "the lag grows while the destination hangs before the first backup" covers_write 1
is_reported() { get "$(url 1)/doctor" | grep 'would cost up to' >/dev/null; }
check "the doctor states the loss" within 90 is_reported
end KILL 1
AWS_ENDPOINT_URL_S3=http://127.0.0.1:$((PORT + 5)) AWS_ACCESS_KEY_ID=id AWS_SECRET_ACCESS_KEY=secret \
    start 1 --backup-to s3://bucket/other --backup-every 60s
wait_ready
check "the lag of a new destination counts from the start" lag_is 'lag > 0 && lag < 300' 1
