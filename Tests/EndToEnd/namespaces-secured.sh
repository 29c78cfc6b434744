#!/usr/bin/env bash
# Namespaces with TLS and authentication: permissions, revocation, limits and the audit log; then backups and restores.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
certs=$WORK/certs
url() { echo "https://127.0.0.1:$((PORT + $1 - 1))"; }
"$PARLEY_BIN" certs "$certs" --node n1=127.0.0.1 --node n2=127.0.0.1 --node n3=127.0.0.1 >/dev/null
printf 'cacert = "%s"\n' "$certs/ca.crt" >"$WORK/.curlrc"
export CURL_HOME=$WORK PARLEY_CA=$certs/ca.crt
name=first
up_all() {
    local i
    for i in $NODES; do start "$i" --tls-cert "$certs/n$i.crt" --tls-key "$certs/n$i.key" --tls-ca "$certs/ca.crt" --cluster-name "$name" "$@"; done
    wait_ready
}
parley() { "$PARLEY_BIN" "$@" --endpoints "$(url 1)"; }
as() { curl -s -m 15 -H "Authorization: Bearer $1" "${@:2}"; }
code() { "$@" | jq -r .code; }
has_ended() { ! kill -0 "$1" 2>/dev/null; }
restore() { "$PARLEY_BIN" restore "${@:2}" --name "n$1" --data-dir "$WORK/n$1" --cluster "$(cluster)" --cluster-name "$name"; }
newest() { find "$1" -maxdepth 1 -name '*.n1.parley' | sort | tail -n 1; }
backup_has() { "$PARLEY_BIN" backup verify "$(newest "$1")" 2>/dev/null | grep -q "valid: $2 key"; }

up_all --backup-to "$WORK/backups" --backup-every 2s
parley ns create shop >/dev/null
parley ns create solo --nodes n1 >/dev/null
parley put --ns shop cart/1 apples >/dev/null
parley put --ns solo k alone >/dev/null
curl -sN -m 30 -D "$WORK/head" "$(url 2)/ns/shop/watch?prefix=" >"$WORK/anonymous" &
stream=$!
within 5 grep -qs '^HTTP/1.1 200' "$WORK/head"
PARLEY_AUTH_TOKEN=$(parley auth bootstrap)
export PARLEY_AUTH_TOKEN
parley auth enable >/dev/null
check "enabling authentication ends an anonymous watch in a namespace" within 5 has_ended "$stream"
same "and rejects anonymous requests" unauthenticated "$(code curl -s "$(url 1)/ns/shop/kv/cart/1")"
same "which do not learn where a namespace is" 401 "$(status "$(url 2)/ns/solo/kv/k")"
rejection() { curl -si -m 15 "$(url 2)/ns/$1/kv/k" | grep -iv '^date\|revision'; }
same "or whether it exists" "$(rejection solo)" "$(rejection nowhere)"

parley role set shop --allow 'read,write,watch=shop/kv:cart/*' --allow acquire=shop/locks >/dev/null
parley role set default-only --allow 'admin=*' >/dev/null
echo correct-horse | parley user set alice --role shop --password >/dev/null
parley user set bob --role default-only >/dev/null
token() { as "$PARLEY_AUTH_TOKEN" "$(url 1)/auth/tokens" --json "$1" | jq -r .token; }
for i in 1 2 3; do
    alice=$(token '{"user":"alice"}')
    same "a new token works at once on n$i" apples "$(as "$alice" "$(url "$i")/ns/shop/kv/cart/1")"
done
same "a grant covers only its keys" permission_denied "$(code as "$alice" "$(url 1)/ns/shop/kv/secret")"
same "and only its namespace" permission_denied "$(code as "$alice" "$(url 2)/ns/solo/kv/cart/1")"
same "not the default one" permission_denied "$(code as "$alice" "$(url 1)/kv/cart/1")"
same "a transaction is checked too" permission_denied "$(code as "$alice" "$(url 1)/ns/shop/txn" --json '{"then":[{"put":{"key":"secret","value":"1"}}]}')"
same "a grant without a namespace covers only the default one" permission_denied "$(code as "$(token '{"user":"bob"}')" "$(url 1)/ns/shop/kv/cart/1")"
scoped=$(token '{"user":"root","prefix":"shop/kv:cart/"}')
same "a token can be limited to a namespace" "apples permission_denied permission_denied" \
    "$(as "$scoped" "$(url 1)/ns/shop/kv/cart/1") $(code as "$scoped" "$(url 1)/kv/cart/1") $(code as "$scoped" "$(url 1)/ns/solo/kv/cart/1")"
same "one that is limited to the default namespace stays there" permission_denied \
    "$(code as "$(token '{"user":"root","prefix":"kv:cart/"}')" "$(url 1)/ns/shop/kv/cart/1")"
same "a password works" apples "$(curl -s -u alice:correct-horse "$(url 3)/ns/shop/kv/cart/1")"
same "a wrong one does not" unauthenticated "$(code curl -s -u alice:wrong-horse "$(url 3)/ns/shop/kv/cart/1")"
same "a user can't create namespaces" permission_denied "$(code as "$alice" -X PUT "$(url 1)/ns/mine")"
same "peer routes of a namespace are closed" 403 "$(status -H 'Parley-Group: 2' -H 'Range: bytes=0-9' "$(url 1)/peer/snapshots/1-1")"
as "$alice" -o /dev/null -X PUT "$(url 2)/ns/shop/kv/cart/2" -d pears
same "the audit log names the namespace" "shop cart/2" \
    "$(as "$PARLEY_AUTH_TOKEN" "$(url 2)/audit?here&user=alice" | jq -r '[.items[] | select(.method == "PUT")][-1] | .namespace + " " + .name')"

# Relaying and shards
parley ns create parts --shards 3 --nodes n1 >/dev/null
parley role set parts --allow 'read,write,watch=parts/kv:mine/*' --allow acquire=solo/locks:job >/dev/null
parley user set carol --role parts >/dev/null
carol=$(token '{"user":"carol"}')
for n in 1 2 3 4 5 6; do parley put --ns parts "mine/$n" x >/dev/null && parley put --ns parts "other/$n" x >/dev/null; done
same "a merged list has only the permitted keys" "$(seq -f mine/%g 6 | xargs)" "$(as "$carol" "$(url 2)/ns/parts/kv" | jq -r '.items[].key' | xargs)"
same "as has a merged watch" 6 "$(as "$carol" "$(url 2)/ns/parts/watch?from=1&wait=1s" | grep -c '"events"')"
parley limit set carol --requests 1 >/dev/null
same "a merged request counts once against a rate limit" "200 429" \
    "$(for _ in 1 2; do status -H "Authorization: Bearer $carol" "$(url 2)/ns/parts/kv"; echo; done | xargs)"
parley limit remove carol >/dev/null
same "both need a user" "401 401" "$(status "$(url 2)/ns/parts/kv") $(status "$(url 2)/ns/parts/watch")"
same "the relay route is closed to users" 403 "$(status -H "Authorization: Bearer $carol" "$(url 1)/peer/relay" -d x)"
curl -sN -m 60 -H "Authorization: Bearer $carol" -X POST "$(url 2)/ns/solo/locks/job/acquire?owner=c&ttl=3s&hold&on_disconnect=revoke" >"$WORK/hold" &
PID[99]=$!
within 5 grep -qs renewed_at "$WORK/hold"
same "the replica audits a relayed write" "carol 127.0.0.1" \
    "$(as "$PARLEY_AUTH_TOKEN" "$(url 1)/audit?here&user=carol" | jq -r '[.items[] | select(.method == "POST")][-1] | .user + " " + .address')"
parley ns set solo --nodes n3 >/dev/null
is_renewed() { [ "$(grep -c renewed_at "$WORK/hold")" -ge 7 ]; }
check "a hold moves with only the lock's permission" within 15 is_renewed
end TERM 99
parley ns set solo --nodes n1 >/dev/null
parley ns delete parts --confirm parts >/dev/null
is_back() { [ "$(parley ns show solo | jq -r .state)" = ready ]; }
within 15 is_back

parley quota set --ns shop cart/ --bytes 100 >/dev/null
same "a namespace has its own quotas" quota_exceeded "$(code as "$alice" -X PUT "$(url 1)/ns/shop/kv/cart/3" -d "$(seq 100)")"
parley limit set alice --requests 1 >/dev/null
as "$alice" -o /dev/null "$(url 1)/kv/cart/1"
same "rate limits count all namespaces together" rate_limited "$(code as "$alice" "$(url 1)/ns/shop/kv/cart/1")"
parley limit remove alice >/dev/null
curl -sN -m 30 -D "$WORK/head2" -H "Authorization: Bearer $alice" "$(url 3)/ns/shop/watch?prefix=cart/" >"$WORK/revoked" &
stream=$!
within 5 grep -qs '^HTTP/1.1 200' "$WORK/head2"
as "$alice" -o /dev/null -X POST "$(url 1)/auth/logout"
same "a revoked token stops working at once on the node that revoked it" unauthenticated "$(code as "$alice" "$(url 1)/ns/shop/kv/cart/1")"
check "and its watch on another node ends" within 3 has_ended "$stream"
check "with the reason" grep -q unauthenticated "$WORK/revoked"

# Backups
fence=$(as "$PARLEY_AUTH_TOKEN" -X POST "$(url 1)/ns/shop/locks/l/acquire?owner=me" | jq .token)
parley ns create gone --replicas 1 >/dev/null
parley backup --ns gone "$WORK/gone.parley" >/dev/null
parley ns delete gone --confirm gone >/dev/null
parley backup "$WORK/all.parley" >/dev/null
same "a backup is a tar archive of all namespaces" "default.parley shop.parley solo.parley" "$(tar tf "$WORK/all.parley" | xargs)"
check "which can be verified" grep -qx 'namespace shop: 2 keys' <("$PARLEY_BIN" backup verify "$WORK/all.parley")
head -c -1024 "$WORK/all.parley" >"$WORK/cut.parley"
check "a truncated archive is rejected" grep -q truncated <("$PARLEY_BIN" backup verify "$WORK/cut.parley" 2>&1 || true)
check "scheduled backups get a directory for each namespace" within 30 backup_has "$WORK/backups/ns-shop" 2
at=$(date -u +%FT%T.%3NZ)
parley put --ns shop cart/late lost >/dev/null
within 20 backup_has "$WORK/backups/ns-shop" 3
end_all
restore_past() {
    "$PARLEY_BIN" restore "$(newest "$WORK/backups")" --at "$at" --name n1 --data-dir "$WORK/past" \
        --namespace "shop=$(newest "$WORK/backups/ns-shop")" --namespace "solo=$(newest "$WORK/backups/ns-solo")" "$@"
}
check "a restore does not guess that a namespace was idle" grep -q 'add --assume-idle' <(restore_past 2>&1 || true)
same "with --assume-idle, all restore to a point in time" "namespace shop: 2 keys namespace solo: 1 key" \
    "$(restore_past --assume-idle | grep ^namespace | xargs)"
rm -rf "$WORK"/n[123]
name=second
tar -xf "$WORK/all.parley" -C "$WORK"
check "restoring the default namespace alone names the missing ones" grep -q 'shop, solo' <(restore 1 "$WORK/default.parley" 2>&1 || true)
check "swapped files are detected" grep -q "is that of 'solo'" \
    <(restore 1 "$WORK/default.parley" --namespace "shop=$WORK/solo.parley" --without-namespace solo 2>&1 || true)
check "so is the file of a deleted namespace" grep -q "earlier or later namespace" \
    <(restore 1 "$WORK/default.parley" --namespace "shop=$WORK/gone.parley" --without-namespace solo 2>&1 || true)
restore 1 - <"$WORK/all.parley" >/dev/null
restore 2 "$WORK/all.parley" >/dev/null
restore 3 "$WORK/default.parley" --namespace "shop=$WORK/shop.parley" --namespace "solo=$WORK/solo.parley" >/dev/null
up_all
same "all namespaces are restored" "pears alone" "$(parley get --ns shop cart/2) $(parley get --ns solo k)"
same "as of the backup" key_not_found "$(code as "$PARLEY_AUTH_TOKEN" "$(url 1)/ns/shop/kv/cart/late")"
same "with authentication" 401 "$(status "$(url 2)/ns/shop/kv/cart/1")"
same "and later changes of permissions" apples "$(as "$(token '{"user":"alice"}')" "$(url 3)/ns/shop/kv/cart/1")"
# Locks wait for the 30 s of the one in the backup.
check "fencing tokens do not repeat" test "$(as "$PARLEY_AUTH_TOKEN" -m 60 -X POST "$(url 1)/ns/shop/locks/m/acquire?owner=me&wait=45s" | jq .token)" -gt "$((fence + 1000000))"
parley ns set solo --nodes n2 >/dev/null
is_on_n2() { [ "$(status -H "Authorization: Bearer $PARLEY_AUTH_TOKEN" -H 'Prefer: redirect' "$(url 2)/ns/solo/kv/k")" = 200 ]; }
check "a restored namespace can move" within 30 is_on_n2
check "and its replicas agree" parley verify --ns shop
