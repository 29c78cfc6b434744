#!/usr/bin/env bash
# Users are isolated from each other on every route (tenants.py); derived tokens, leases and password hashes.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
NODES=1
a=$(url 1)
as() { curl -s -m 20 -H "Authorization: Bearer $1" "$a$2" "${@:3}"; } # as TOKEN PATH [ARG...]
status_as() { status -H "Authorization: Bearer $1" "$a$2" "${@:3}"; }
admin() { "$PARLEY_BIN" "$@" --endpoints "$a" --token-file "$WORK/root"; }
user() { # user NAME FLAG...: prints a token of a user with one role
    admin role set "$@" >/dev/null
    admin user set "$1" --role "$1" >/dev/null
    admin token make --user "$1"
}
can_begin() { root=$(curl -s -m 20 -X POST "$a/auth/bootstrap" | jq -er .token); }

start 1 --memory-limit 512MiB
wait_ready
check "there is an administrator" within 15 can_begin
echo "$root" >"$WORK/root"
admin auth enable >/dev/null

python3 "$(dirname "$0")/tenants.py" "$PORT" "$root" >"$WORK/sweep"
no_output "no route shows or changes another user's resources" head -n -1 "$WORK/sweep"
say "$(tail -1 "$WORK/sweep")"
check "all routes were called" [ "$(tail -1 "$WORK/sweep" | cut -d' ' -f1)" -gt 170 ]

# The permission for a lock, a worker or a group is enough to run under it.
user deployer --allow acquire=locks:deploy --allow acquire=workers:w1 >"$WORK/deployer"
deployer=$(cat "$WORK/deployer")
same "parley lock needs only the lock" deployed \
    "$("$PARLEY_BIN" lock deploy --endpoints "$a" --token-file "$WORK/deployer" -- echo deployed 2>&1)"
admin token make --user deployer --prefix locks:other/ >"$WORK/narrow"
same "a token for other locks is rejected with the lock's name" \
    "parley: permission_denied: this user or token has no permission to acquire locks:deploy" \
    "$("$PARLEY_BIN" lock deploy --endpoints "$a" --token-file "$WORK/narrow" -- echo deployed 2>&1 || true)"
same "the lock is released" null "$(as "$root" /locks/deploy --fail | jq .holder)"
lease=$(as "$deployer" '/workers/w1?ttl=60s' -X PUT | jq -r .lease)
same "a worker finds itself and its lease" "w1 200" \
    "$(as "$deployer" /workers | jq -r '[.items[].worker] | join(",")') $(status_as "$deployer" "/leases/$lease")"

# A held lease depends on its permissions for as long as it is held.
as "$deployer" '/leases?ttl=60s&hold' -N -X POST >"$WORK/held" &
holder=$!
check "a lease is held" within 5 grep -qs renewed_at "$WORK/held"
admin role set unrelated --allow read=kv >/dev/null
sleep 0.3
check "an unrelated change leaves it" kill -0 "$holder"
admin role set deployer --allow read=kv >/dev/null
check "it ends with the permission" within 5 grep -q permission_denied "$WORK/held"
wait "$holder"

# A shared lease: holding it gives no way around the permissions for what is under it.
bob=$(user bob --allow 'acquire=leases:team/*' --allow acquire=locks:shared --allow 'write=kv:bob/*')
amy=$(user amy --allow 'acquire=leases:team/*' --allow acquire=leases)
as "$bob" '/leases?ttl=60s&id=team/x' -X POST >/dev/null
as "$amy" '/leases/team%2Fx/hold?on_disconnect=revoke' -N >"$WORK/shared" &
holder=$!
within 5 grep -qs renewed_at "$WORK/shared"
as "$bob" '/locks/shared/acquire?lease=team/x' -X POST >/dev/null
same "a hold that would revoke another user's lock is refused" 403 "$(status_as "$amy" '/leases/team%2Fx/hold?on_disconnect=revoke')"
admin role set amy --allow acquire=leases >/dev/null
check "a hold ends when the lease is no longer shared" within 5 grep -q permission_denied "$WORK/shared"
wait "$holder"

eve=$(user eve --allow acquire=locks:shared)
as "$eve" '/locks/shared/acquire?ttl=1h&wait=15s' -X POST -H 'Idempotency-Key: k' >/dev/null &
waiter=$!
has_waiter() { [ "$(as "$root" /locks/shared | jq '.queue | length')" = 1 ]; }
within 5 has_waiter
same "and does not revoke what was attached meanwhile" true "$(as "$root" /locks/shared | jq .held)"
admin user remove eve >/dev/null
wait "$waiter"
as "$bob" /leases/team%2Fx -X DELETE >/dev/null
same "a removed user does not get the lock that it waited for" false "$(as "$root" /locks/shared | jq .held)"

id=$(as "$bob" /kv -H 'Content-Type: application/x-ndjson' -d '{"key":"bob/a","value":"1"}' -o /dev/null -w '%header{parley-request-id}')
same "another user may not look up an import" 403 "$(status_as "$amy" "/requests/${id:?}")"
check "its sender may" grep -qxE '200|202|404' <<<"$(status_as "$bob" "/requests/$id")"

# A token ends with the login that it comes from.
as "$root" /auth/users/zoe -X PUT --json '{"password":"correct horse"}' >/dev/null
derive() {
    login=$(curl -s -m 20 -u 'zoe:correct horse' -X POST "$a/auth/login" | jq -r .token)
    child=$(as "$login" /auth/tokens --json '{"ttl":"2h"}' | jq -r .token)
    grandchild=$(as "$child" /auth/tokens --json '{"ttl":"1h"}' | jq -r .token)
    same "derived tokens work" 200 "$(status_as "$grandchild" /auth/whoami)"
}
derive
as "$login" /auth/logout -X POST
same "they end at logout" "401 401" "$(status_as "$child" /auth/whoami) $(status_as "$grandchild" /auth/whoami)"

# Password hashes: 16 MiB is the standard, and this node allows 64 MiB.
hash() { printf '{"password_hash":"scrypt:%s:%032d:%064d"}' "$1" 0 0; }
own_hash() { status -u 'zoe:correct horse' -X PUT "$a/auth/users/zoe" --json "$(hash "$1")"; }
same "a user cannot choose a costly hash" "403 403" "$(own_hash 15:8:1) $(own_hash 14:8:16)"
check "nor an administrator one beyond the memory limit" \
    grep -q -- --memory-limit <(as "$root" /auth/users/big -X PUT --json "$(hash 17:8:1)")
same "within the limit an administrator can" 201 "$(status_as "$root" /auth/users/big -X PUT --json "$(hash 16:8:1)")"
derive
same "a user can choose a standard hash" 200 "$(own_hash 14:8:5)"
same "which ends the derived tokens" 401 "$(status_as "$grandchild" /auth/whoami)"
end TERM 1
start 1 --memory-limit 256MiB
wait_ready
same "a stored hash beyond the limit is not computed" 401 "$(status -u big:anything "$a/auth/whoami")"
check "and the log says so" within 5 grep -q "stored hash takes 64 MiB" "$WORK/n1.log"
