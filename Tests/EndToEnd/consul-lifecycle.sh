#!/usr/bin/env bash
# The Consul API with TLS, authentication, limits, a namespace, the etcd API, a lost leader, a lost quorum and a restore.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/etcd-lib.sh
. "$(dirname "$0")/etcd-lib.sh"
# shellcheck source=Tests/EndToEnd/consul-lib.sh
. "$(dirname "$0")/consul-lib.sh"
certs=$WORK/certs ETCD_SCHEME=https CONSUL_SCHEME=https
url() { echo "https://127.0.0.1:$((PORT + $1 - 1))"; }
"$PARLEY_BIN" certs "$certs" --node n1=127.0.0.1 --node n2=127.0.0.1 --node n3=127.0.0.1 --node n4=127.0.0.1 >/dev/null
printf 'cacert = "%s"\n' "$certs/ca.crt" >"$WORK/.curlrc"
export CURL_HOME=$WORK PARLEY_CA=$certs/ca.crt
parley() { "$PARLEY_BIN" "$@" --endpoints "$(endpoints)"; }
native() { get -H "Authorization: Bearer $PARLEY_AUTH_TOKEN" "$(url 1)$1" "${@:2}"; }
up() {
    start_consul "$1" --listen-consul "team=$(consul_address $((10 + $1)))" --listen-etcd "$(etcd_address "$1")" \
        --tls-cert "$certs/n$1.crt" --tls-key "$certs/n$1.key" --tls-ca "$certs/ca.crt" --check-networks 127.0.0.1/32 "${@:2}"
}
matches() { check "$1" grep -qE -- "$2" <<<"$3"; }
serve() { timeout 20 "$PARLEY_BIN" serve --name n1 --listen "127.0.0.1:$PORT" --data-dir "$WORK/unused" "$@"; }

check "a malformed address is refused" fails_with --listen-consul serve --listen-consul false
check "so is a datacenter's name" fails_with --consul-datacenter serve --consul-datacenter 'a b'
up 1
up 2
up 3
wait_ready
check "the API serves" within 30 prints true v1_put 1 kv/app/a one
same "plain text is refused" 403 "$(CONSUL_SCHEME=http v1_status 1 kv/app/a)"
same "so is a foreign web page" 403 "$(v1_status 1 kv/app/a -X DELETE -H 'Origin: https://other.example')"

same "etcd's revision is the index" "$(v1_index 2 kv/app/a)" \
    "$(get "$(etcd_url 3)/v3/kv/range" -d '{"key":"YXBwL2E="}' | jq -r '.kvs[].mod_revision')"
block 1 'kv/app/a?raw'
get "$(etcd_url 2)/v3/kv/put" -d '{"key":"YXBwL2E=","value":"dHdv"}' >/dev/null
same "an etcd put wakes a blocking query" "two 200" "$(unblocked)"
get -X PUT "$(url 1)/services/db/1" -d '{"address":"127.0.0.9"}' >/dev/null
same "a native instance is listed" 127.0.0.9 "$(v1 2 'health/service/db?passing' | jq -r '.[].Service.Address')"
same "all services are listed" '{"consul":[],"db":[]}' "$(v1 1 catalog/services)"

seq 6000 | jq -c '{key: "many/\(.)", value: "v"}' | parley import - >/dev/null
same "a large prefix is read" 6000 "$(v1 1 'kv/many/?recurse' | jq length)"
block 1 'kv/many/?keys'
v1 2 'kv/many/?recurse' -X DELETE >/dev/null
same "and its deletion wakes a query" " 404" "$(unblocked)"

same "a port says that its namespace is missing" "the namespace of this port does not exist" "$(v1 11 kv/a)"
parley ns create team >/dev/null
check "and serves it once it exists" within 30 prints true v1_put 11 kv/a inside
same "apart from the default one" "inside 404" "$(parley get --ns team a) $(v1_status 1 kv/a)"
within 30 prints 200 v1_status 12 kv/a
v1_put 12 agent/service/register '{"Name":"short","Check":{"TTL":"3s","Status":"passing"}}'
same "a check there expires" "[]" "$(v1 11 "health/service/short?passing&wait=30s&index=$(v1_index 11 health/service/short)")"

block 1 'kv/app/a?raw'
PARLEY_AUTH_TOKEN=$(parley auth bootstrap)
export PARLEY_AUTH_TOKEN
parley auth enable >/dev/null
matches "enabling authentication ends an anonymous query" "403$" "$(unblocked)"
{
    parley role set app --allow 'read,write=kv:app/*' --allow acquire=leases --allow read,write=services:web
    parley user set ann --role app && parley user set bob --role app && parley put secret s
} >/dev/null
ann=$(parley token create --user ann) bob=$(parley token create --user bob)
same "only the leader is public" "200 403 403" "$(v1_status 1 status/leader) $(v1_status 1 catalog/services) $(v1_status 11 kv/a)"
matches "a wrong token is refused" "ACL not found" "$(TOKEN=parley-a-b v1 1 kv/app/a)"
same "the scheme is case-insensitive" two "$(v1 1 'kv/app/a?raw' -H "Authorization: bearer $ann")"
same "a token can be a parameter or a bearer" "two two" "$(v1 1 "kv/app/a?raw&token=$ann") $(v1 2 'kv/app/a?raw' --oauth2-bearer "$ann")"
TOKEN=$PARLEY_AUTH_TOKEN v1 1 health/service/db >/dev/null
TOKEN=$ann
same "other keys are denied" "403 403 403 403" \
    "$(v1_status 1 kv/secret) $(v1_status 1 kv/secret -X PUT) $(v1_status 1 'kv/?recurse' -X DELETE) $(v1_status 11 kv/a)"
matches "a denial names the namespace" "in the namespace 'team'" "$(v1 11 kv/app/a)"
same "but not to an anonymous client" "Permission denied: the request has no token" "$(TOKEN='' v1 11 kv/app/a)"
read_all='{"KV":{"Verb":"get-tree","Key":""}}'
matches "also in a transaction that reads" "^Permission denied" "$(v1_put 1 txn "[$read_all]")"
matches "or writes" "^Permission denied" "$(v1_put 1 txn '[{"KV":{"Verb":"set","Key":"app/b"}},'"$read_all]")"
same "and are not listed" '["app/a"]' "$(v1 1 'kv/?keys')"
v1_put 1 agent/service/register '{"Name":"web","Check":{"TTL":"10m","Status":"passing"}}'
same "other services are hidden, also after they were cached" '{"web":[]} 403 1' \
    "$(v1 1 catalog/services) $(v1_status 1 health/service/db) $(v1 1 catalog/nodes | jq length)"
matches "an active check needs admin" "lacks 'admin'" \
    "$(v1_put 1 agent/service/register "{\"Name\":\"web\",\"Check\":{\"TCP\":\"$(consul_address 1)\",\"Interval\":\"1s\"}}")"
session=$(v1_put 1 session/create '{"TTL":"10m","Checks":["service:web"]}' | jq -r .ID)
same "a user takes a lock" true "$(v1_put 2 "kv/app/lock?acquire=$session&flags=18446744073709551615")"
TOKEN=$bob
same "another cannot see, release or destroy its session" "[] 403 403" \
    "$(v1 1 session/list) $(v1_status 1 "kv/app/lock?release=$session" -X PUT) $(v1_status 1 "session/destroy/$session" -X PUT)"
matches "the audit log has the write" '"user":"ann"[^}]*/v1/session/create' "$(native /audit)"
parley limit set bob --waiters 1 >/dev/null
block 1 'kv/app/a?raw'
same "blocking queries are limited" 429 "$(v1_status 1 'kv/app/a?index=99999')"
parley role set writer --allow write=kv:inbox >/dev/null
parley user set bob --role writer >/dev/null
matches "a revoked permission ends a query" "403$" "$(unblocked)"
same "and heartbeats" 403 "$(v1_status 1 agent/check/pass/service:web -X PUT)"
same "a user that may only write can put" true "$(v1_put 1 kv/inbox v)"
matches "but gets no entry from a transaction" "lacks 'read'" "$(v1_put 1 txn '[{"KV":{"Verb":"set","Key":"inbox"}}]')"
parley limit set bob --requests 1 >/dev/null
matches "requests are limited" "rate limit" "$(v1 1 'kv/[1-20]')"
TOKEN=$ann
parley quota set app/ --bytes 1KiB >/dev/null
matches "quotas apply" quota "$(v1_put 1 kv/app/large "$(seq 1000)")"

lock=$(v1 1 kv/app/lock)
old=$(native /leader | jq -r '.name[1:]')
other=$((old % 3 + 1)) third=$(((old + 1) % 3 + 1))
end KILL "$old"
check "a session outlives the leader" within 30 prints 200 v1_status "$other" "session/renew/$session" -X PUT
same "with its lock" "$lock" "$(v1 "$third" kv/app/lock)"
block "$other" 'kv/app/a?raw&max_stale=2s'
end KILL "$third"
matches "a node without a quorum ends its queries" "^No cluster leader.* 500$" "$(unblocked)"
same "and serves only stale reads" "500 two" "$(v1_status "$other" kv/app/a) $(v1 "$other" 'kv/app/a?raw&stale')"
check "which show their age" test "$(v1 "$other" 'kv/app/a?stale' -o /dev/null -w '%header{x-consul-lastcontact}')" -gt 2000
up "$old"
up "$third"
wait_ready

within 30 parley backup "$WORK/all.parley" >/dev/null
v1_put 1 kv/app/a lost >/dev/null
seen=$(v1_index 1 kv/app/a)
for i in $NODES; do
    end KILL "$i"
    rm -r "$WORK/n$i"
    "$PARLEY_BIN" restore "$WORK/all.parley" --name "n$i" --data-dir "$WORK/n$i" --cluster "$(cluster)" --cluster-name second >/dev/null
done
for i in $NODES; do up "$i" --cluster-name second; done
wait_ready
up 4 --join "$(url 1)" --cluster-name second
check "a node that joins a restored cluster has the lock" within 60 prints "$lock" v1 4 kv/app/lock 2>/dev/null
same "an index of the lost history does not block" two "$(v1 4 "kv/app/a?raw&index=$seen")"
check "a prefix's index exceeds it" test "$(v1_index 4 "kv/app/?keys&index=$seen")" -gt "$seen"
block 4 'session/list?consistent'
v1_put 1 agent/check/fail/service:web
same "the restored session ends with its check" "[] 200" "$(unblocked)"
block 4 'kv/app/a?raw'
end TERM 4
matches "a stopping node ends its queries" "shutting_down.* 500$" "$(unblocked)"
same "and exits cleanly" 0 "$STATUS"
