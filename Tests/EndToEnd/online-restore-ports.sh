#!/usr/bin/env bash
# Restores and recoveries with TLS and users: of 48 shards, of a namespace with etcd and Consul ports, and after an outage.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/secured.sh
. "$(dirname "$0")/secured.sh"
etcd=127.0.0.1:$((PORT + 10)) consul=127.0.0.1:$((PORT + 11))
up() { # up NODE
    local ports=()
    [ "$1" != 1 ] || ports=(--listen-etcd "app=$etcd" --listen-consul "app=$consul")
    start "$1" --tls-cert "$WORK/certs/n$1.crt" --tls-key "$WORK/certs/n$1.key" --tls-ca "$PARLEY_CA" \
        --cluster-key-file "$WORK/cluster.key" --backup-to "$WORK/backups" --backup-every 1m "${ports[@]}"
}
start_host() {
    "$PARLEY_BIN" certs "$WORK/certs" --node "n$1=127.0.0.1" >/dev/null
    "$PARLEY_BIN" serve --name "n$1" --listen "127.0.0.1:$((PORT + $1 - 1))" --data-dir "$WORK/n$1" --join "$(url 1)" --as host \
        --tls-cert "$WORK/certs/n$1.crt" --tls-key "$WORK/certs/n$1.key" --tls-ca "$PARLEY_CA" \
        --cluster-key-file "$WORK/cluster.key" </dev/null >>"$WORK/n$1.log" 2>&1 &
    PID[$1]=$!
}
restart_all() {
    local i
    for i in 1 2 3; do end KILL $i; done
    for i in 1 2 3; do up $i; done
    wait_ready
}
parley() { "$PARLEY_BIN" "$@" --endpoints "$(endpoints)" --timeout 60s </dev/null; }
contents() { parley export --ns "$1" | jq -cS '{key, value}' | sort | md5sum; }
gateway() { curl -sS -N -m 20 -H "Authorization: $PARLEY_AUTH_TOKEN" "https://$etcd/v3/$1" -d "$2"; }
consul_get() { curl -fsS -m 30 -H "X-Consul-Token: $PARLEY_AUTH_TOKEN" "https://$consul/v1/kv/k$1"; }

# shellcheck disable=SC2119 # no flags
start_secured
enable_authentication
cp "$WORK/root.token" "$WORK/admin.token"
act_as admin
restart_all
parley ns create wide --shards 48 --depth 1 >/dev/null
parley ns create app >/dev/null
get -m 120 --retry 5 -X PUT "$(url 1)/ns/wide/kv/u[1-500]/item" -d 1 >/dev/null
parley put --ns app k old >/dev/null
wide=$(contents wide)
time=$(date -u +%FT%T.%3NZ)
sleep 0.1
parley delete --ns wide --prefix u1 >/dev/null
parley put --ns app k new >/dev/null

parley revert --ns wide --all --to "$time" --yes >/dev/null
same "a revert covers 48 shards" "$wide" "$(contents wide)"
parley delete --ns wide --prefix u2 >/dev/null
sleep 3
restart_all
check "after an outage, a restore replaces 48 shards" parley ns restore wide --at "$time" --confirm wide
same "exactly" "$wide" "$(contents wide)"

index=$(consul_get '' | jq '.[0].ModifyIndex')
consul_get "?index=$index&wait=25s" >"$WORK/query" &
query=$!
gateway watch '{"create_request":{"key":"aw=="}}' >"$WORK/watch" 2>&1 &
watch=$!
within 10 grep -q created "$WORK/watch"
began=$SECONDS
check "a namespace with ports is restored" parley ns restore app --at "$time" --confirm app
wait $query $watch || true
check "its blocking query and its watch end" [ $((SECONDS - began)) -lt 15 ]
same "Consul clients read the old value" old "$(consul_get '?raw')"
began=$SECONDS
same "also with their last index" old "$(consul_get "?raw&index=$index&wait=25s")"
check "which does not block" [ $((SECONDS - began)) -lt 15 ]
same "etcd clients read it too" old "$(gateway kv/range '{"key":"aw=="}' | jq -r '.kvs[0].value | @base64d')"
check "and cannot resume their watch" grep -q compact_revision \
    <(gateway watch "{\"create_request\":{\"key\":\"aw==\",\"start_revision\":$((index + 1))}}" 2>&1 | head -2)

for i in 4 5; do start_host $i; done
NODES="4 5" wait_ready
parley ns set app --nodes n1,n4,n5 >/dev/null
has_moved() { get "$(url 1)/ns/app" | json_holds '.state == "ready" and (.nodes | sort) == ["n1", "n4", "n5"]'; }
within 120 has_moved
for i in 4 5; do end KILL $i; done
check "a lost quorum is recovered" parley ns recover app --confirm app
same "and the ports serve again" old "$(consul_get '?raw')"
