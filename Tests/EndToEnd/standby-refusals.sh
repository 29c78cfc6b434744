#!/usr/bin/env bash
# A promotion that could not succeed, or could not stop the old site, is refused while that site still serves.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
promote() { "$PARLEY_BIN" promote "$@"; }
ready_is() { [ "$(get "$(url "$1")/metrics" 2>/dev/null | sed -n 's/^parley_standby_ready //p')" = "$2" ]; }
serves() { get -X PUT "$(url 1)/kv/a" -d v >/dev/null; }
primary() { NODES=1; start 1 --backup-to "$1" --backup-incremental-every 1s; wait_ready; }
standby() { NODES="2 3 4"; start "$1" --backup-to "$WORK/mnt/b" --backup-incremental-every 1s --standby; }

mkdir "$WORK/mnt"
ln -s ../b "$WORK/mnt/b"
primary "$WORK/b"
"$PARLEY_BIN" ns create app --shards 3 --replicas 1 --endpoints "$(url 1)" >/dev/null
check "a port in use stops a standby at its start" says "in use" timeout 20 "$PARLEY_BIN" serve --name s --data-dir "$WORK/s" \
    --listen "127.0.0.1:$((PORT + 10))" --listen-etcd "127.0.0.1:$PORT" --backup-to "$WORK/b" --standby
check "and so does an audit log that can't be opened" says "^parley: --audit-log" timeout 20 "$PARLEY_BIN" serve --name s \
    --data-dir "$WORK/s" --listen "127.0.0.1:$((PORT + 10))" --audit-log "$WORK/no/audit" --backup-to "$WORK/b" --standby
# A standby knows only the shards that the backups have.
within 30 says 'app\.2 .*current' "$PARLEY_BIN" backup list "$WORK/b"
sleep 2
standby 2
standby 3
for i in 2 3; do within 30 ready_is "$i" 1; done
check "a shard on a node that is down is refused" says "can't serve without n4; to promote" promote "$WORK/b"
standby 4
within 30 ready_is 4 1

rm "$WORK/mnt/b"
check "a standby without its mount is not ready" within 10 ready_is 2 0
check "and creates no directory" test ! -e "$WORK/mnt/b"
ln -s ../b "$WORK/mnt/b"
check "it is ready when the mount is back" within 40 ready_is 2 1

end TERM 1
primary "$WORK/moved"
for i in 2 3 4; do check "n$i is not ready once the backups have moved" within 20 ready_is "$i" 0; done
check "nor is it promoted" says "has ended its backups here" promote "$WORK/b"
check "the cluster still serves" serves
end TERM 1
primary "$WORK/b"
check "the standby is ready when they return" within 40 ready_is 2 1
