#!/usr/bin/env bash
# Three Patroni members with PostgreSQL on the etcd API: bootstrap, switchover, failover and the loss of Parley's leader.
# They use TLS, and a user that may only read and write their prefix.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/etcd-lib.sh
. "$(dirname "$0")/etcd-lib.sh"
# shellcheck source=Tests/EndToEnd/secured.sh
. "$(dirname "$0")/secured.sh"
pg=$WORK/pg bin=/usr/lib/postgresql/15/bin members="1 2 3"
mkdir "$pg"
/usr/bin/python3 -m venv "$WORK/venv"
"$WORK/venv/bin/pip" -q --disable-pip-version-check install 'patroni[etcd3]==4.1.5' psycopg2-binary
unprivileged=()
if [ "$(id -u)" = 0 ]; then # PostgreSQL refuses to run as root
    chmod 755 "$WORK"
    chown postgres "$pg"
    unprivileged=(setpriv --reuid postgres --regid postgres --init-groups)
fi

start_member() {
    local api=127.0.0.1:$((PORT + 60 + $1)) address=127.0.0.1:$((PORT + 70 + $1))
    cat >"$WORK/p$1.yml" <<YAML
scope: orders
name: p$1
restapi: {listen: "$api", connect_address: "$api"}
etcd3:
  hosts: ["$(etcd_address 1)", "$(etcd_address 2)", "$(etcd_address 3)"]
  protocol: https
  cacert: $pg/ca.crt
  username: patroni
  password: patroni-secret
watchdog: {mode: "off"}
bootstrap:
  dcs: {ttl: 20, loop_wait: 2, retry_timeout: 8, synchronous_mode: true, postgresql: {use_pg_rewind: true}}
  initdb: [data-checksums, no-sync, {locale: C}]
postgresql:
  listen: "$address"
  connect_address: "$address"
  bin_dir: $bin
  data_dir: $pg/p$1
  pgpass: $pg/pass$1
  parameters: {unix_socket_directories: $pg}
  pg_hba: [host all all 127.0.0.1/32 trust, host replication all 127.0.0.1/32 trust]
  authentication: {superuser: {username: postgres}, replication: {username: replicator, password: secret}}
YAML
    (cd "$pg" && exec "${unprivileged[@]}" "$WORK/venv/bin/patroni" "$WORK/p$1.yml") >>"$WORK/np$1.log" 2>&1 &
    PID[p$1]=$!
}
# PostgreSQL outlives a killed Patroni.
kill_postgres() { [ ! -f "$pg/p$1/postmaster.pid" ] || kill -QUIT "$(head -1 "$pg/p$1/postmaster.pid")" 2>/dev/null || true; }
stop_members() { local i; end_all; for i in $members; do kill_postgres "$i"; done; }
trap 'code=$?; stop_members; finish $code' EXIT

sql() { timeout 10 "$bin/psql" -XqAt -h 127.0.0.1 -p $((PORT + 70 + $1)) -U postgres -c "$2" 2>/dev/null; }
patronictl() { "$WORK/venv/bin/patronictl" -c "$WORK/p1.yml" "$@"; }
primaries() { local i; for i in $members; do [ "$(sql "$i" 'select pg_is_in_recovery()')" != f ] || echo "$i"; done; }
is_healthy() {
    [ "$(patronictl list -f json | jq -c '[.[] | .Role + " " + .State] | sort')" = \
        '["Leader running","Replica streaming","Sync Standby streaming"]' ]
}
has_other_primary() { local now; now=$(primaries); [ -n "$now" ] && [ "$now" != "$1" ]; }
has_rows() { local i; for i in $members; do [ "$(sql "$i" 'select count(*) from events')" = "$1" ] || return 1; done; }
insert() { sql "$(primaries)" "insert into events values ('$1')"; }
count_logins() { cat "$WORK"/np?.log | grep -c "Trying to authenticate"; }
# One pass is not atomic, so a count is the lower one of two passes.
count_primaries() { while :; do { primaries | wc -l; primaries | wc -l; } | sort -n | head -1; sleep 0.2; done; }

start_secured_etcd
add_etcd_user patroni readwrite /service/orders/
install -m 644 "$PARLEY_CA" "$pg/ca.crt"
for i in $members; do start_member "$i"; done
count_primaries >"$WORK/primaries" &
PID[counter]=$!

check "bootstrap yields a primary and two standbys" within 180 is_healthy
sql "$(primaries)" 'create table events (name text)'
check "the primary accepts a write" insert bootstrap
same "the native API reads Patroni's leader key" "p$(primaries)" "$(get -u patroni:patroni-secret "$(url 1)/kv/%2Fservice%2Forders%2Fleader")"
check "Patroni's user cannot write for another cluster" fails_with "permission denied" ctl_as patroni put /service/other/leader p1

old=$(primaries)
candidate=$(patronictl list -f json | jq -r '.[] | select(.Role == "Sync Standby") | .Member')
patronictl switchover --leader "p$old" --candidate "$candidate" --force >/dev/null
check "all members run after a switchover" within 90 is_healthy
same "the candidate is the primary" "$candidate" "p$(primaries)"
check "the new primary accepts a write" insert switchover

old=$(primaries) lost=$(secured_leader)
timeline=$(sql "$old" 'select pg_walfile_name(pg_current_wal_lsn())' | cut -c1-8)
logins=$(count_logins)
end KILL "$lost"
sleep 25 # longer than the lease
same "the primary stays when Parley's leader is killed" "$old" "$(primaries)"
same "it was not promoted again" "$timeline" "$(sql "$old" 'select pg_walfile_name(pg_current_wal_lsn())' | cut -c1-8)"
check "it accepts a write" insert "leader loss"
same "the members keep their tokens" "$logins" "$(count_logins)"
restart_secured_etcd "$lost"
wait_ready

lost=$(secured_leader) began=$SECONDS
end KILL "p$old"
kill_postgres "$old"
end KILL "$lost"
check "a standby is promoted when the primary and Parley's leader are killed together" within 60 has_other_primary "$old"
say "the failover took $((SECONDS - began)) s with a lease of 20 s"
restart_secured_etcd "$lost"
start_member "$old"
check "the former primary rejoins as a standby" within 120 is_healthy
check "the promoted member accepts a write" insert failover
check "every member has every write" within 20 has_rows 4
same "the most primaries in $(wc -l <"$WORK/primaries") samples" 1 "$(sort -n "$WORK/primaries" | tail -1)"
