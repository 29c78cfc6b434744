#!/usr/bin/env bash
# A flood is traced to its source, and tenants do not see each other. overload-capped.sh measures its effects.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
NODES=1
start 1 --enable-faults
wait_ready
PARLEY_ENDPOINTS=$(url 1)
PARLEY_AUTH_TOKEN=$(within 30 get -X POST "$(url 1)/auth/bootstrap" | jq -r .token)
export PARLEY_ENDPOINTS PARLEY_AUTH_TOKEN
as() { get -H "Authorization: Bearer $1" "${@:2}"; }
admin() { as "$PARLEY_AUTH_TOKEN" "$@"; }
token_of() {
    admin -o /dev/null -X PUT "$(url 1)/auth/users/$1" --json '{"roles":["app"]}'
    admin -X POST "$(url 1)/auth/tokens" --json "{\"user\":\"$1\"}" | jq -r .token
}
"$PARLEY_BIN" role set app --allow read,write=kv --allow read=cluster >/dev/null
hog=$(token_of hog)
quiet=$(token_of quiet)
scoped=$("$PARLEY_BIN" token create --user hog --prefix kv:public/)
"$PARLEY_BIN" limit set hog --watches 7 >/dev/null
admin -o /dev/null -X PUT "$(url 1)/auth?enabled=true"

# The slow disk keeps the write window full until the waiting writes expire.
admin -o /dev/null -X POST "$(url 1)/faults/nodes/n1/disk?delay=2s&ttl=6s"
curl -s -m 30 -Z --parallel-max 250 --parallel-immediate -H "Authorization: Bearer $hog" -X PUT -d v -o /dev/null \
    -w '%{http_code} %header{retry-after} %{url}\n' "$(url 1)/kv/orders/eu/[1-250]?timeout=1s" >"$WORK/flood" 2>/dev/null
check "writes that expire in the queue say when to retry" grep -q '^503 1 ' "$WORK/flood"
admin "$(url 1)/top" >"$WORK/top"
check "an administrator sees the source and its prefix" \
    json_holds 'any(.items[]; .user == "hog" and .prefix == "orders/eu/" and .rejected_per_s > 0)' "$WORK/top"
same "another user sees only itself" '["quiet"]' "$(as "$quiet" "$(url 1)/top" | jq -c '[.items[].user]')"
same "a restricted token sees nothing" '[]' "$(as "$scoped" "$(url 1)/top" | jq -c .items)"
check "prefixes are hidden alike" omits orders as "$quiet" "$(url 1)/top?by=prefix"

advice() { as "$1" "$(url 1)/doctor" | jq -r '.findings[] | select(.code == "overloaded") | .next'; }
names_hog() { [[ $(advice "$PARLEY_AUTH_TOKEN") == "parley limit set hog --requests "*" --watches 7" ]]; }
check "the doctor names the command that limits it" within 10 names_hog
same "but only to administrators" "parley top" "$(advice "$quiet")"
check "the log names the source" grep -qr "overloaded by 'hog'" "$WORK" --include '*.log'
same "the metrics do not" 'parley_overloaded{source=""} 1' "$(get "$(url 1)/metrics" | grep ^parley_overloaded)"
admin -o /dev/null -X PUT "$(url 1)/kv/last?timeout=9s" -d v
shed=$(awk '$1 == 503 { print $3; exit }' "$WORK/flood")
same "a rejected write has no effect" 404 "$(status -H "Authorization: Bearer $hog" "$shed")"
