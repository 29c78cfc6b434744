#!/usr/bin/env bash
# How much somebody may use of a node: requests, bytes, connections, streams and held answers, by user and by address; and
# that nobody loses what he has by a limit.
. "$(dirname "$0")/lib.sh"
NODES="1"
a=$(url 1)
json() { curl -s -m 10 "$@"; }

start 1
wait_ready
has_users() { [ "$(get "$a/cluster" | jq .level)" -ge 2 ]; }
within 10 has_users
same "limits need an administrator" no_administrator "$(json -X PUT "$a/auth/limits/*" --json '{"requests_per_s":1}' | jq -r .code)"
R=(-H "Authorization: Bearer $(json -X POST "$a/auth/bootstrap" | jq -r .token)")
json "${R[@]}" -X PUT "$a/auth/roles/all" --json '{"grants":[{"resource":"*","actions":["read","write","watch","acquire"]}]}' >/dev/null
user() { # user NAME: a new one, by his token
    json "${R[@]}" -X PUT "$a/auth/users/$1" --json '{"roles":["all"]}' >/dev/null
    echo "Authorization: Bearer $(json "${R[@]}" "$a/auth/tokens" --json "{\"user\":\"$1\"}" | jq -r .token)"
}
limit() { json "${R[@]}" -X PUT "$a/auth/limits/$1" --json "$2"; }
Z=(-H "$(user zoe)") M=(-H "$(user max)")
json "${R[@]}" -X PUT "$a/auth?enabled=true" >/dev/null
json "${R[@]}" -X PUT "$a/kv/k" -d 1 >/dev/null
same "only somebody who is there can be limited" user_not_found "$(limit nobody '{"requests_per_s":5}' | jq -r .code)"
same "a limit is a number" invalid "$(limit zoe '{"requests_per_s":0}' | jq -r .code)"
same "and has a name" unknown_parameter "$(limit zoe '{"requests":5}' | jq -r .code)"

# Requests.
json "${Z[@]}" -X POST "$a/leases?ttl=60s&id=zoes" >/dev/null
same "limits are told" '{"user":"zoe","requests_per_s":5}' "$(limit zoe '{"requests_per_s":5}')"
# What twenty requests one after the other are answered with.
codes() {
    local n urls=()
    for ((n = 0; n < 20; n++)); do urls+=(-o /dev/null "$1"); done
    curl -s -m 20 -w '%{http_code}\n' "${urls[@]}" "${@:2}" | sort | uniq -c | tr -s ' \n' ' '
}
# admits RATE STATUS URL OPTION...: a second's requests get STATUS at once, later ones only at RATE, and the rest get 429.
admits() {
    local start=${EPOCHREALTIME/./} counts
    counts=$(codes "${@:3}")
    local refilled=$(((${EPOCHREALTIME/./} - start) * $1 / 1000000))
    echo "$counts with $refilled refilled"
    [[ $counts =~ ^\ ([0-9]+)\ $2\ [0-9]+\ 429\ $ ]] && ((BASH_REMATCH[1] >= $1 && BASH_REMATCH[1] <= $1 + refilled))
}
check "who was quiet sends those of a second at once, and then no more" admits 5 200 "$a/kv/k" "${Z[@]}"
is_refused() { json -i "${Z[@]}" "$a/kv/k" | tr -d '\r' >"$WORK/refused"; grep -q '^HTTP/1.1 429' "$WORK/refused"; }
for _ in $(seq 20); do is_refused && break; done
check "the answer says when to come again" grep -q '^Retry-After: 1$' "$WORK/refused"
same "and which limit it was" '["rate_limited","requests_per_s",5]' "$(tail -1 "$WORK/refused" | jq -c '[.code,.limit,.most]')"
same "leases are renewed all the same" " 20 200 " "$(codes "$a/leases/zoes/renew" "${Z[@]}" -X POST)"
same "nobody else has to wait" " 20 200 " "$(codes "$a/kv/k" "${M[@]}")"
sleep 1.1
same "a second later it goes on" 200 "$(status "${Z[@]}" "$a/kv/k")"
same "refusals are written down" '["zoe","rate_limited"]' "$(json "${R[@]}" "$a/audit?here&user=zoe&max=1" | jq -c '.items[0]|[.user,.problem]')"

# Bytes.
limit zoe '{"bytes_per_s":10000}' >/dev/null
head -c 30000 /dev/zero >"$WORK/big"
same "a large value goes through" 201 "$(status "${Z[@]}" -X PUT "$a/kv/big" --data-binary "@$WORK/big")"
check "and is paid for with a longer wait" eval '[ "$(json -i "${Z[@]}" "$a/kv/k" | tr -d "\r" | sed -n "s/^Retry-After: //p")" -ge 2 ]'

# Connections, streams and held answers.
limit zoe '{"connections":2,"watches":1,"waiters":1}' >/dev/null
limited() { json "${Z[@]}" "$@" | jq -r 'objects | .limit'; }
curl -sN -m 20 "${Z[@]}" "$a/watch" >"$WORK/watch" & first=$!
sleep 0.3
same "a second stream is refused" watches "$(limited "$a/watch?max=1")"
curl -s -m 20 "${Z[@]}" "$a/kv/later?wait=4s&after=0" >/dev/null & second=$!
sleep 0.3
same "two connections are busy, the third is refused" connections "$(limited "$a/kv/k")"
same "but for what must get through" 200 "$(status "${Z[@]}" -X POST "$a/leases/zoes/renew")"
kill "$first"; wait "$first" 2>/dev/null || true
gone() { [ "$(status "${Z[@]}" "$a/kv/k")" = 200 ]; }
check "when one has ended there is room again" within 5 gone
json "${M[@]}" -X POST "$a/locks/l/acquire?ttl=60s&owner=max" >/dev/null
same "one answer is held back: no other" waiters "$(limited -X POST "$a/locks/l/acquire?ttl=9s&wait=5s&owner=zoe")"
same "nor of a queue" waiters "$(limited -X POST "$a/queues/q/receive?wait=5s")"
empty() { [ "$(json "${R[@]}" "$a/locks/l" | jq .queue_length)" = 0 ]; }
check "who was refused is not in the queue either" within 3 empty
wait "$second" || true
same "then another one may wait" 404 "$(status "${Z[@]}" "$a/kv/later?wait=100ms&after=0")"

# Everybody else.
limit '*' '{"requests_per_s":4}' >/dev/null
check "others have the limits of all" admits 4 200 "$a/kv/k" "${M[@]}"
check "who is not known has them by his address" admits 4 401 "$a/kv/k"
same "probes are always answered" " 20 200 " "$(codes "$a/readyz")"
same "an administrator gets through" " 20 200 " "$(codes "$a/auth/users" "${R[@]}")"
export PARLEY_ENDPOINTS=$a PARLEY_AUTH_TOKEN=${R[1]##* }
check "the command line lists them" eval '"$PARLEY_BIN" limit --table | grep "^\*  *4" >/dev/null'
"$PARLEY_BIN" limit set max --requests 100 --bytes 1MiB >/dev/null
same "and sets them" '{"user":"max","requests_per_s":100,"bytes_per_s":1048576}' "$(json "${R[@]}" "$a/auth/limits" | jq -c '.items[]|select(.user=="max")')"
"$PARLEY_BIN" limit remove '*' >/dev/null
same "without limits nobody is refused" " 20 200 " "$(codes "$a/kv/k" "${R[@]}")"

# What a prefix may hold.
same "a prefix gets a quota" '{"prefix":"app/","max_bytes":100}' "$(json "${R[@]}" -X PUT "$a/auth/quotas/app/?max_bytes=100")"
same "within it all is well" 201 "$(status "${Z[@]}" -X PUT "$a/kv/app/a" -d "$(printf %060d 0)")"
same "what is more is refused by name" '["quota_exceeded","app/",100,65]' \
    "$(json "${Z[@]}" -X PUT "$a/kv/app/b" -d "$(printf %060d 0)" | jq -c '[.code,.prefix,.max_bytes,.bytes]')"
same "also in a transaction" quota_exceeded \
    "$(json "${Z[@]}" "$a/txn" --json '{"then":[{"put":{"key":"other","value":"1"}},{"put":{"key":"app/b","value":"'"$(printf %060d 0)"'"}}]}' | jq -r .code)"
same "of which nothing is done" 404 "$(status "${Z[@]}" "$a/kv/other")"
same "and in an import" quota_exceeded \
    "$(printf '{"key":"app/c","value":"%060d"}\n' 0 | json "${Z[@]}" "$a/kv" --data-binary @- | grep -o quota_exceeded | head -1)"
same "other keys have room" 201 "$(status "${Z[@]}" -X PUT "$a/kv/free" -d "$(printf %0200d 0)")"
check "deletions pass" get -o /dev/null "${Z[@]}" -X DELETE "$a/kv/app/a"
same "and make room" 201 "$(status "${Z[@]}" -X PUT "$a/kv/app/b" -d "$(printf %060d 0)")"
check "the command line shows what is used" eval '"$PARLEY_BIN" quota --table | grep "^app/  *65  *100" >/dev/null'
end TERM 1
start 1
wait_ready
same "quotas are known after a restart, with what is used" '["app/",65]' "$(json "${R[@]}" "$a/auth/quotas" | jq -c '.items[0]|[.prefix,.bytes]')"
same "they outlast a restart" '["max","zoe"]' "$(json "${R[@]}" "$a/auth/limits" | jq -c '[.items[].user]')"
