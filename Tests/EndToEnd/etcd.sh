#!/usr/bin/env bash
# The etcd API with etcdctl and curl: one store with the native API, failover, users, limits and backups.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/etcd-lib.sh
. "$(dirname "$0")/etcd-lib.sh"
gateway() { curl -s -m 15 "$(etcd_url "$1")/v3$2" -d "$3" "${@:4}"; }
b64() { printf %s "$1" | base64; }
shows() { grep -qF -- "$2" "$WORK/$1"; }
follow() { # follow NAME ARGUMENT...: etcdctl in the background
    etcdctl --endpoints "${AT:-$(etcd_endpoints)}" --dial-timeout 10s "${@:2}" >"$WORK/$1" 2>&1 </dev/null &
    PID[$1]=$!
}
watchers() { [ "$(get "$(etcd_url "$1")/metrics" | awk '/^etcd_debugging_mvcc_watcher_total/ {print $2}')" = "$2" ]; }
serve() { timeout 20 "$PARLEY_BIN" serve --name n1 --listen "127.0.0.1:$PORT" --data-dir "$WORK/refused" --cluster "$(cluster)" "$@"; }

check "an invalid namespace is named as the cause" fails_with "lowercase letters" serve --listen-etcd "K8S=$(etcd_address 1)"

for i in $NODES; do start_etcd "$i"; done
wait_ready
check "the member list has every node's etcd URL" within 15 has_client_urls
same "endpoint status names one leader" 1 "$(ctl endpoint status | cut -d, -f5 | grep -c true)"
same "the version" '{"etcdserver":"3.5.24","etcdcluster":"3.5.0"}' "$(get "$(etcd_url 1)/version")"
same "the health" '{"health":"true","reason":""}' "$(get "$(etcd_url 2)/health")"
same "metrics have etcd's names" 1 "$(get "$(etcd_url 1)/metrics" | grep -c '^etcd_server_has_leader 1')"
same "history is kept for clients to compact" 1 "$(get "$(url 1)/compaction" | grep -c 10000000)"
same "a page of another site can't write" 403 "$(status "$(etcd_url 1)/v3/kv/put" -H 'Origin: http://other.example' -d '{"key":"YQ=="}')"

framing() { /usr/bin/python3 "$(dirname "$0")/etcd-framing.py" "$(etcd_address 1)" "$1"; }
check "malformed gRPC calls get their status codes" framing statuses
check "so do randomly damaged ones" framing damaged
check "a stalled stream does not delay its connection" framing stalled
check "floods of resets, pings and headers end their connection" framing floods

revision=$(ctl put shared one -w json | jq .header.revision)
same "the native API reads an etcd write at the same revision" "one $revision" \
    "$(get "$(url 2)/kv/shared?meta" | jq -r '"\(.value) \(.revision)"')"
AT=$(etcd_url 3) follow watch watch --prefix w/ --rev "$revision"
get -X PUT "$(url 1)/kv/w/native" -d two >/dev/null
check "an etcd watch sees a native write" within 10 shows watch w/native
end KILL watch
check "the watch of a killed client is released" within 10 watchers 3 0
lease=$(gateway 1 /lease/grant '{"TTL":2}' | jq -r .ID)
gateway 2 /kv/put "{\"key\":\"$(b64 leased)\",\"lease\":$lease}" >/dev/null
is_gone() { [ "$(status "$(url 1)/kv/leased")" = 404 ]; }
same "a key has the etcd lease in the native API" 1 "$(get "$(url 3)/leases" | jq '.items | length')"
check "and expires with it" within 15 is_gone

holder=$(gateway 1 /lock/lock "{\"name\":\"$(b64 mutex)\"}" | jq -r .key)
follow lock lock mutex
candidates() { [ "$(ctl get --prefix mutex/ -w json | jq '.count // 0')" = "$1" ]; }
within 10 candidates 2
no_output "the Lock service excludes etcdctl's own lock recipe" cat "$WORK/lock"
gateway 2 /lock/lock "{\"name\":\"$(b64 mutex)\"}" -m 1 || true
check "a waiter that gives up leaves the queue" within 10 candidates 2
gateway 3 /lock/unlock "{\"key\":\"$holder\"}" >/dev/null
check "the lock passes on" within 10 shows lock mutex/
end INT lock

follow watch watch --prefix w/ --rev "$revision"
lost=$(leader)
end KILL "$lost"
check "writes continue after the leader is killed" within 20 ctl put w/later three
check "and so does a watch" within 20 shows watch w/later
end KILL watch
start_etcd "$lost"
wait_ready

AT=$(etcd_url 1) ctl snapshot save "$WORK/snapshot" >/dev/null 2>&1
check "parley restore accepts the file of etcdctl snapshot save" \
    "$PARLEY_BIN" restore "$WORK/snapshot" --name r --data-dir "$WORK/restored" --cluster r=http://127.0.0.1:1 --cluster-name r

for command in "user add root:secret" "user grant-role root root" "role add app" "user add ann:pw" \
    "role grant-permission app readwrite a m" "user grant-role ann app" "auth enable"; do
    # shellcheck disable=SC2086 # the words of a command
    ctl $command >/dev/null
done
same "the native API honours an etcd user's range" "404 403" \
    "$(status -u ann:pw "$(url 1)/kv/b") $(status -u ann:pw "$(url 1)/kv/n")"
check "a write outside the range is denied" fails_with "permission denied" ctl --user ann:pw put n x
check "a forged token is rejected" grep -q "invalid auth token" \
    <<<"$(gateway 1 /kv/range '{"key":"Yg=="}' -H 'Authorization: parley-00-00')"
AT=$(etcd_url 1) ctl --user ann:pw put b audited >/dev/null
same "the audit log has the write" ann \
    "$(get -u root:secret "$(url 1)/audit" | jq -r '[.items[] | select(.name == "/v3/kv/put" and .items == ["b"])][0].user')"
AT=$(etcd_url 2) follow watch --user ann:pw watch b
within 10 watchers 2 1
ctl --user root:secret role revoke-permission app a m >/dev/null
ctl --user root:secret put b secret >/dev/null
check "a watch ends when its permission is revoked" within 10 watchers 2 0
check "and has seen nothing since" fails_with "" shows watch secret
check "the last administrator can't be deleted" fails_with "invalid auth management" ctl --user root:secret user delete root
ctl --user root:secret role add root >/dev/null
get -u root:secret -X PUT "$(url 1)/auth/users/bob" --json '{"roles":["app","root"]}' >/dev/null
same "the native role root is not listed as the administrators' role" '["app"]' \
    "$(ctl --user root:secret user get bob -w json | jq -c .roles)"
get -u root:secret -X PUT "$(url 1)/auth/limits/ann" --json '{"requests_per_s":1}' >/dev/null
token=$(gateway 1 /auth/authenticate '{"name":"ann","password":"pw"}' | jq -r .token)
for _ in $(seq 10); do gateway 1 /lease/leases '{}' -H "Authorization: $token"; done >"$WORK/limited"
check "rate limits apply" shows limited "too many requests"

token=$(gateway 3 /auth/authenticate '{"name":"root","password":"secret"}' | jq -r .token)
gateway 3 /watch '{"create_request":{"key":"Yg=="}}' -N -m 40 -H "Authorization: $token" >"$WORK/isolated" &
within 10 watchers 3 1
end KILL 1
end KILL 2
check "a node without a quorum ends its watches" within 20 shows isolated '"grpc_code":14'
same "and is unhealthy" 503 "$(status "$(etcd_url 3)/health")"
