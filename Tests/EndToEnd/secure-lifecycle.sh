#!/usr/bin/env bash
# Identity, rejoining, divergence, backups and waiting clients in combination: on a restored cluster with mutual TLS, a cluster
# key and authentication, whose other nodes joined after the restore.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
certs=$WORK/certs
url() { echo "https://127.0.0.1:$((PORT + $1 - 1))"; }
"$PARLEY_BIN" certs "$certs" --node n1=127.0.0.1 --node n2=127.0.0.1 --node n3=127.0.0.1 --client operator >/dev/null
openssl rand -hex 16 >"$WORK/key"
printf 'cacert = "%s"\ncert = "%s"\nkey = "%s"\n' "$certs"/{ca.crt,operator.crt,operator.key} >"$WORK/.curlrc"
export CURL_HOME=$WORK PARLEY_CA=$certs/ca.crt PARLEY_CLIENT_CERT=$certs/operator.crt PARLEY_CLIENT_KEY=$certs/operator.key

up() { # up NODE [TOKEN]
    local flags=(--tls-cert "$certs/n$1.crt" --tls-key "$certs/n$1.key" --tls-client-ca "$certs/ca.crt" --cluster-key-file "$WORK/key")
    # Only its first start bootstraps a cluster.
    [ "$1" != 1 ] || [ ! -e "$WORK/n1.log" ] || flags+=(--join "$(url 2),$(url 3)")
    [ "$1" = 1 ] || flags+=(--join "$(url 1),$(url $((5 - $1)))" --backup-to "$WORK/backups" --backup-every 2s --memory-limit 256MiB)
    env -u PARLEY_CLIENT_CERT -u PARLEY_CLIENT_KEY -u PARLEY_CA PARLEY_AUTH_TOKEN="${2:-}" "$PARLEY_BIN" serve --name "n$1" \
        --listen "127.0.0.1:$((PORT + $1 - 1))" --data-dir "$WORK/n$1" "${flags[@]}" </dev/null >>"$WORK/n$1.log" 2>&1 &
    PID[$1]=$!
}
root() { curl -s -m 15 -H "Authorization: Bearer $PARLEY_AUTH_TOKEN" "$@"; }
alice() { curl -s -m 20 -u alice:correct-horse "$@"; }
parley() { "$PARLEY_BIN" "${@:2}" --endpoints "$(url "$1")"; }
history_of() { root "$(url "$1")/cluster" | jq -r '.history // empty'; }
tolerates_one() { [ "$(root "$(url 1)/cluster" | jq .fault_tolerance)" = 1 ]; }
serves() { [ "$(status "$(url "$1")/readyz")" = 200 ] && [ "$(alice "$(url "$1")/kv/app/config")" = the-right-value ]; }
is_out() { [ "$(alice "$(url "$1")/kv/app/config?consistency=stale" | jq -r .code 2>/dev/null)" = out_of_service ]; }
finds() { root "$(url "$1")/doctor" | jq -e --arg code "$2" 'any(.findings[]?; .code == $code)' >/dev/null; }
verifies() { parley "$1" verify >/dev/null 2>&1; }
token() { alice -X POST "$(url "$1")/locks/app/acquire?owner=me&ttl=1m" | jq -e .token; }
has_metric() { grep -qxF "$2" <<<"$(root "$(url "$1")/metrics")"; }
is_rejected() { [ "$(curl -s -m 15 "$@" | jq -r .code)" = permission_denied ]; }

up 1
wait_ready
PARLEY_AUTH_TOKEN=$(parley 1 auth bootstrap)
export PARLEY_AUTH_TOKEN
parley 1 role set app --allow 'read,write,watch=kv:app/*' --allow acquire=locks:app --allow acquire=groups:app >/dev/null
echo correct-horse | parley 1 user set alice --role app --password >/dev/null
parley 1 auth enable >/dev/null
parley 1 put app/config the-right-value >/dev/null
root -o /dev/null -X PUT "$(url 1)/groups/app?partitions=2"
within 15 verifies 1
parley 1 backup "$WORK/first.parley" >/dev/null
first=$(history_of 1) before=$(token 1)
end TERM 1
mv "$WORK/n1" "$WORK/old-n1"

"$PARLEY_BIN" restore "$WORK/first.parley" --name n1 --data-dir "$WORK/n1" >/dev/null
up 1
wait_ready
up 2 "$PARLEY_AUTH_TOKEN"
up 3 "$PARLEY_AUTH_TOKEN"
check "two nodes join the restored cluster" within 40 tolerates_one
check "which has kept its users and keys" within 15 serves 3
second=$(history_of 3)
check "and has another history" test "${second:-$first}" != "$first"
check "a fencing token from a joined node is newer than those before the restore" test "$(token 3)" -gt "$before"
check "the replicas agree" within 10 verifies 3
check "a user can't start a comparison" is_rejected -u alice:correct-horse "$(url 3)/verify"
check "the cache budget follows the joined nodes' limit" \
    within 15 has_metric 1 "parley_memory_budget_bytes{category=\"finished_tasks\"} $((16 << 20))"

applied() { root "$(url "$1")/metrics" | sed -n 's/^parley_raft_applied_index //p'; }
seq 3000 | jq -c '{key: "old/\(.)", value: ""}' |
    root -f -o /dev/null -H 'Content-Type: application/x-ndjson' --data-binary @- "$(url 2)/kv"
revision=$(root -X DELETE "$(url 2)/kv?prefix=old/" | jq -e .revision) index=$(applied 2)
root -f -o /dev/null -X POST "$(url 2)/compact?revision=$revision"
check "compacted history is freed without further writes" within 15 has_metric 2 'parley_memory_category_bytes{category="history"} 0'
check "with few log entries" test "$(applied 2)" -lt $((index + 50))
check "and the replicas still agree" within 10 verifies 3

end KILL 3
rm -rf "$WORK/n3"
up 3
check "a joined node that lost its disk rejoins without a token" within 30 serves 3

root -o /dev/null -X POST "$(url 2)/snapshots"
end TERM 2
files=("$WORK"/n2/checkpoints/*)
python3 "$(dirname "$0")/forge.py" "${files[-1]}" the-right-value the-wrong-value
up 2
check "a joined node that has diverged stops serving" within 20 is_out 2
check "its doctor still responds to an administrator" within 10 finds 2 node_diverged
same "but not without credentials" 401 "$(status "$(url 2)/doctor")"
end TERM 2
mv "$WORK/n2" "$WORK/diverged"
up 2
check "with its directory moved aside it serves again" within 30 serves 2

end TERM 1
rm -rf "$WORK/n1"
mv "$WORK/old-n1" "$WORK/n1"
up 1
check "the directory from before the restore stops serving" within 20 is_out 1
check "and the others report it" within 15 finds 3 foreign_history
end TERM 1
mv "$WORK/n1" "$WORK/foreign"
up 1
check "the first node rejoins with its usual command" within 30 serves 1
same "and has the restored history" "$second" "$(history_of 1)"

alice -N -X POST "$(url 2)/groups/app/join?worker=w&hold" >"$WORK/member" &
within 10 test -s "$WORK/member"
alice -N -m 2 -X POST "$(url 3)/groups/app/join?worker=w&hold" >/dev/null || true
check "a second process fences the first" within 5 grep -q member_fenced "$WORK/member"

signal HUP 3
check "SIGHUP reloads certificates and keys" within 5 grep -q "reloaded the TLS certificates; reloaded the cluster keys" "$WORK/n3.log"

alice -N "$(url 3)/watch?prefix=app/" >"$WORK/stream" &
timeout 90 "$PARLEY_BIN" watch --key app/later --max 1 --endpoints "$(url 3),$(url 2)" >"$WORK/watch" 2>"$WORK/watch.err" &
watch=$!
sleep 1
signal STOP 1
signal STOP 2
check "a watch on an isolated node ends" within 15 grep -q no_quorum "$WORK/stream"
check "and the node names the missing voters" grep -q "n1 and n2 do not respond to" <<<"$(curl -s -m 5 "$(url 3)/readyz?verbose")"
signal CONT 1
signal CONT 2
wait_ready
within 15 parley 3 put app/later after-the-partition >/dev/null
check "parley watch reconnects" wait "$watch"
check "and reports the change" grep -q after-the-partition "$WORK/watch"

newest_backup() { find "$WORK/backups" -name "*.$second.*.n3.parley" | sort | tail -1; }
has_backup() { [ -n "$(newest_backup)" ] && grep -qa after-the-partition "$(newest_backup)"; }
check "a joined node writes backups under the restored history" within 30 has_backup
check "which are valid" "$PARLEY_BIN" backup verify "$(newest_backup)"

same "a removal waits for its commit" committed "$(parley 3 members remove n1 | jq -r .status)"
end KILL 1
check "so the remaining nodes serve" within 15 serves 2
end_all
check "recover proves that their directories are complete" \
    grep -q "everything that was acknowledged is there" <<<"$("$PARLEY_BIN" recover "$WORK/n2" "$WORK/n3")"
