#!/usr/bin/env bash
# A recovery takes the backups if they are newer than the survivor, and a site restore waits for its hosts.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
NODES=1
export PARLEY_MEMORY_LIMIT=160MiB
options=(--backup-to "$WORK/backups" --backup-incremental-every 1s)
parley() { "$PARLEY_BIN" "$@" --endpoints "$(url 1)" </dev/null; }
await_backups() { local i; for i; do within 60 says '^parley_backup_lag_seconds 0$' get "$(url "$i")/metrics"; done; }
start_hosts() {
    local i
    for i; do
        "$PARLEY_BIN" serve --name "n$i" --listen "127.0.0.1:$((PORT + i - 1))" --data-dir "$WORK/n$i" --join "$(url 1)" \
            --as host "${options[@]}" </dev/null >>"$WORK/n$i.log" 2>&1 &
        PID[$i]=$!
        within 60 get "$(url "$i")/kv?count" >/dev/null 2>&1
    done
}

start 1 "${options[@]}"
wait_ready
start_hosts 2 3 4
parley ns create small --nodes n2,n3,n4 >/dev/null
parley put --ns small first v >/dev/null
get "$(url 4)/ns/small/kv/first" >/dev/null
end TERM 4
get --retry 5 -X PUT "$(url 2)/ns/small/kv/k[1-4]" -d v >/dev/null
await_backups 2 3
for i in 2 3; do end KILL $i; done
start_hosts 4
check "the plan of a recovery names newer backups" within 30 says 'backups of small are newer' parley ns recover small --dry-run
check "and it keeps their writes" says 'recovered: 5 keys' parley ns recover small --confirm small
check "the old majority keeps a deletion pending" exits_with 5 parley ns delete small --confirm small --timeout 2s

start_hosts 2 3
head -c 1000000 /dev/urandom >"$WORK/value"
for i in 2 3 4; do
    parley ns create "t$i" --nodes "n$i" >/dev/null
    get --retry 5 -X PUT "$(url "$i")/ns/t$i/kv/k[1-50]" --data-binary "@$WORK/value" >/dev/null
done
await_backups 2 3 4 1
end_all
rm -r "$WORK"/n?
check "the restore says what does not fit" says 'too little memory for t2, t3, t4' \
    "$PARLEY_BIN" restore "$WORK/backups" --name n1 --data-dir "$WORK/n1" --cluster "$(cluster)" --cluster-name second
options=(--cluster-name second --backup-to "$WORK/second")
start 1 "${options[@]}"
wait_ready
has_seeds() { "$PARLEY_BIN" backup list "$WORK/second" --json | json_holds '[.items[] | select(.from)] | length >= 4' >/dev/null; }
check "the waiting namespaces are in the new cluster's backups" within 60 has_seeds
await_backups 1
end_all
rm -r "$WORK/n1" "$WORK/backups"
check "and are restored from them" says 'namespace t4: 50 keys' \
    "$PARLEY_BIN" restore "$WORK/second" --name n1 --data-dir "$WORK/n1" --cluster "$(cluster)" --cluster-name third
options=(--cluster-name third)
start 1 "${options[@]}"
wait_ready
check "the doctor asks for hosts" within 20 says 'waits for a node with enough memory' parley doctor
start_hosts 2 3 4
for i in 2 3 4; do check "t$i serves once they have joined" within 60 says '^50$' parley count --ns "t$i"; done
peak=$(awk '$1 == "VmHWM:" { all = $2 } $1 == "RssFile:" { print int((all - $2) / 1024) }' "/proc/${PID[1]}/status")
check "the voter has stayed within its limit, with $peak MiB" test "$peak" -le 160
