#!/usr/bin/env bash
# Two clusters have the same ID, give their groups the same numbers, and share a backup location.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
NODES="1 2"
backups=$WORK/backups

on() { "$PARLEY_BIN" "${@:2}" --endpoints "$(url "$1")"; } # on NODE ARGUMENT...
create() { # create NODE NAMESPACE
    on "$1" ns create "$2" >/dev/null
    on "$1" put --ns "$2" origin "$2-$1" >/dev/null
}
has_stores() { "$PARLEY_BIN" backup list "$backups" --json | json_holds "[.items[] | select(.from)] | length == $1"; }

serve() { # serve NODE [FLAG...]
    "$PARLEY_BIN" serve --name n1 --listen "127.0.0.1:$((PORT + $1 - 1))" --data-dir "$WORK/n$1" "${@:2}" >"$WORK/n$1.log" 2>&1 &
    PID[$1]=$!
    wait_ready
}

# No cluster bootstraps in a location that has backups.
serve 2
end TERM 2
for i in $NODES; do serve "$i" --backup-to "$backups" --backup-every 1m; done
create 1 orders
create 1 app
within 30 has_stores 4
before=$(date -u +%FT%T.%3NZ)
sleep 1
create 2 app
within 30 has_stores 5

check "a revert to a time when only the other cluster had the namespace needs a choice" \
    says --history on 2 revert --all --ns app --from "$backups" --to "$before" --yes
same "and changes nothing" app-2 "$(on 2 get --ns app origin)"
check "a namespace is restored although another live one has its group number" on 2 ns restore orders --from "$backups"
same "with its own data" orders-1 "$(on 2 get --ns orders origin)"
