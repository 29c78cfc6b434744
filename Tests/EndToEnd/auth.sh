#!/usr/bin/env bash
# Users, roles and tokens: every request of the interface's description without identity, without rights and with all of them;
# what is taken away ends at once; and the cluster keeps who may do what over restarts.
. "$(dirname "$0")/lib.sh"
DOCUMENT=$(cd "$(dirname "$0")/../.." && pwd)/openapi/openapi.json
json() { curl -s -m 20 "$@"; }
code() { curl -s -m 20 "$@" | jq -r '.code // "none"'; }
bearer() { echo "Authorization: Bearer $1"; }

start_all --enable-faults
wait_ready
can_begin() { [ "$(get "$(url 1)/cluster" | jq .level)" -ge 2 ]; }
check "the nodes agree that there can be users" within 15 can_begin
a=$(url 1) b=$(url 2) c=$(url 3)

# The first administrator.
same "nobody can be let in alone before there is somebody" no_administrator "$(code -X PUT "$a/auth?enabled=true")"
check "auth enable says to bootstrap first" grep -q "Run parley auth bootstrap" <<<"$("$PARLEY_BIN" auth enable --endpoints "$a" 2>&1)"
root=$(json -X POST "$a/auth/bootstrap" | jq -r .token)
check "the first administrator has a token" [ "${root#parley-}" != "$root" ]
same "there is no second first one" already_exists "$(code -X POST "$b/auth/bootstrap")"
same "users are kept from strangers at once" unauthenticated "$(code -X PUT "$b/auth/users/me" --json '{"roles":["admin"]}')"
same "and everything else is as before" 201 "$(status -X PUT "$b/kv/free" -d 1)"
R=(-H "$(bearer "$root")")
check "users count from now on" get -o /dev/null "${R[@]}" -X PUT "$b/auth?enabled=true"
for i in 1 2 3; do same "node $i knows it" 401 "$(status "$(url $i)/kv/free")"; done

# Every request of the description, by nobody, by somebody without rights, and by the administrator.
json "${R[@]}" -X PUT "$a/auth/users/poor" --json '{"password":"nothing at all","roles":[]}' >/dev/null
poor=$(json -u 'poor:nothing at all' -X POST "$c/auth/login" | jq -r .token)
check "a password is good for a token" [ "${poor#parley-}" != "$poor" ]
examples() {
    jq -rj '.paths[][] | objects | .["x-parley-right"] as $right | .operationId as $id | .["x-parley-examples"] // [] | .[0] // empty
        | @sh "method=\(.method) target=\(.target) id=\($id) right=\($right)",
        "\nheaders=(" + ((.headers // {}) | to_entries | map("\(.key): \(.value)" | @sh) | join(" ")) + ")",
        "\n" + (if has("body") then "body=" + (.body | @sh) else "unset body" end), "\u0001"' "$DOCUMENT"
}
count=0 wrong=
while IFS= read -r -d $'\x01' example; do
    eval "$example"
    # These would end the administrator's token, or wait for what never comes.
    [[ $id =~ ^(logout|bootstrap|login)$ ]] && continue
    request=(-s -g --path-as-is -m 3 -o "$WORK/answer" -w '%{http_code}')
    for field in "${headers[@]}"; do request+=(-H "$field"); done
    [ -z "${body+set}" ] || { printf %s "$body" >"$WORK/body"; request+=(--data-binary "@$WORK/body"); }
    if [ "$method" = HEAD ]; then request+=(-I); else request+=(-X "$method"); fi
    nobody=$(curl "${request[@]}" "$b$target") || true
    without=$(curl "${request[@]}" -H "$(bearer "$poor")" "$c$target") || true
    # Their credential is in the body or a join token, and the example's is not valid.
    if [[ $id =~ ^(loginWithJWT|signOn|joinCluster)$ ]]; then right=body; fi
    if [[ $id =~ ^(getAuthorities|issueCertificate)$ ]]; then right=tls; fi
    case $right in
        tls) [ "$nobody" = 403 ] && grep -q feature_disabled "$WORK/answer" || wrong+=" $id:$nobody:$without" ;;
        body) [ "$nobody" = 401 ] && [ "$without" = 401 ] || wrong+=" $id:$nobody:$without" ;;
        none) [ "$nobody" != 401 ] && [ "$without" != 403 ] || wrong+=" $id:$nobody:$without" ;;
        identity) [ "$nobody" = 401 ] && [ "$without" != 401 ] || wrong+=" $id:$nobody:$without" ;;
        *) [ "$nobody" = 401 ] && [ "$without" = 403 ] || wrong+=" $id:$nobody:$without" ;;
    esac
    count=$((count + 1))
done < <(examples)
no_output "$count requests by nobody and by somebody without rights" echo "$wrong"
check "that are all" [ "$count" -gt 170 ]

# Rights by kind and prefix.
role() { json "${R[@]}" -X PUT "$a/auth/roles/$1" --json "{\"grants\":$2}" >/dev/null; }
role app '[{"resource":"kv:app/*","actions":["read","write","watch"]},{"resource":"kv:app/secret/*","actions":["read"],"deny":true},{"resource":"locks:app","actions":["acquire"]}]'
json "${R[@]}" -X PUT "$b/auth/users/zoe" --json '{"password":"correct horse","roles":["app"]}' >/dev/null
Z=(-u 'zoe:correct horse')
same "a user writes what the role says, at any node" 201 "$(status "${Z[@]}" -X PUT "$c/kv/app/a" -d 1)"
same "and nothing else" permission_denied "$(code "${Z[@]}" -X PUT "$c/kv/other" -d 1)"
same "not by a transaction either" permission_denied \
    "$(code "${Z[@]}" "$b/txn" --json '{"then":[{"put":{"key":"app/a","value":"2"}},{"txn":{"then":[{"put":{"key":"other","value":"1"}}]}}]}')"
same "nor by one that only reads" permission_denied "$(code "${Z[@]}" "$b/txn" --json '{"then":[{"get":{"key":"free"}}]}')"
json "${R[@]}" -X PUT "$a/kv/app/secret/x" -d hidden >/dev/null
same "lists leave out what may not be seen" '["app/a"]' "$(json "${Z[@]}" "$b/kv" | jq -c '[.items[].key]')"
same "and so do counts" 1 "$(json "${Z[@]}" "$c/kv?count" | jq .count)"
same "a wrong password" unauthenticated "$(code -u zoe:wrong "$a/kv/app/a")"
same "an unknown user" unauthenticated "$(code -u nobody:wrong "$a/kv/app/a")"

# What is taken away ends.
curl -sN -m 20 "${Z[@]}" "$b/watch?prefix=" >"$WORK/watch" & watching=$!
curl -sN -m 20 "${Z[@]}" -X POST "$c/locks/app/acquire?hold&on_disconnect=revoke&ttl=60s" >"$WORK/hold" & holding=$!
begun() { grep -q token "$WORK/hold"; }
check "a lock is held" within 5 begun
json "${R[@]}" -X PUT "$a/kv/app/b" -d 1 >/dev/null
json "${R[@]}" -X PUT "$a/kv/app/secret/y" -d 1 >/dev/null
json "${R[@]}" -X PUT "$a/kv/app/c" -d 1 >/dev/null
told() { [ "$(grep -c '"events"' "$WORK/watch")" = 2 ]; }
check "a watch tells what may be seen" within 5 told
check "and nothing else" omits secret cat "$WORK/watch"
began=${EPOCHREALTIME/./}
role app '[{"resource":"kv:app/*","actions":["write"]}]'
wait "$watching" || true
wait "$holding" || true
took=$(((${EPOCHREALTIME/./} - began) / 1000))
check "both end within a second of the change ($took ms)" [ "$took" -lt 1000 ]
check "the watch says why" grep -q permission_denied "$WORK/watch"
same "and so does the record" '["/watch",403]' \
    "$(json "${R[@]}" "$b/audit?here&user=zoe&max=1" | jq -c '.items[0] | [.route, .status]')"
check "and the lock" grep -q permission_denied "$WORK/hold"
free() { [ "$(json "${R[@]}" "$a/locks/app" | jq .held)" = false ]; }
check "which is free again" within 2 free

# Tokens.
token=$(json "${R[@]}" "$a/auth/tokens" --json '{"name":"ci","user":"zoe","prefix":"kv:app/ci/","ttl":"60s"}')
T=(-H "$(bearer "$(jq -r .token <<<"$token")")")
same "a token writes within its prefix" 201 "$(status "${T[@]}" -X PUT "$b/kv/app/ci/1" -d 1)"
same "and not beside it" 403 "$(status "${T[@]}" -X PUT "$b/kv/app/other" -d 1)"
check "the error names the token as the cause" grep -q "with this token" <<<"$(curl -s -m 10 "${T[@]}" -X PUT "$b/kv/app/other" -d 1)"
tokens=$(get "${R[@]}" "$a/auth/tokens")
check "the token is listed" grep -qF "\"$(jq -r .id <<<"$token")\"" <<<"$tokens"
check "without its secret" no_match -F "$(jq -r .token <<<"$token" | cut -d- -f3)" <<<"$tokens"
json "${R[@]}" -X DELETE "$c/auth/tokens/$(jq -r .id <<<"$token")" >/dev/null
same "until it is ended" 401 "$(status "${T[@]}" -X PUT "$b/kv/app/ci/1" -d 1)"
short=$(json "${R[@]}" "$a/auth/tokens" --json '{"ttl":"2s"}' | jq -r .token)
curl -sN -m 20 -H "$(bearer "$short")" "$b/watch" >"$WORK/short" & watching=$!
began=$SECONDS
wait "$watching" || true
check "a watch ends with its token" [ $((SECONDS - began)) -lt 8 ]
same "which is nothing any more" 401 "$(status -H "$(bearer "$short")" "$c/kv/free")"

# A node remembers the last token of each connection.
in_a_row() { # in_a_row 'TOKEN METHOD PATH [BODY]'...: the statuses of requests over one connection
    local request words all=()
    for request; do
        read -ra words <<<"$request"
        all+=(--next -s -m 10 -o /dev/null -w '%{http_code}\n' -H "$(bearer "${words[0]}")" -X "${words[1]}" "$a${words[2]}")
        [ -z "${words[3]:-}" ] || all+=(--json "${words[3]}")
    done
    curl "${all[@]:1}" | paste -sd ' '
}
role self '[{"resource":"kv:free","actions":["read","write"]},{"resource":"auth","actions":["admin"]}]'
json "${R[@]}" -X PUT "$a/auth/users/self" --json '{"roles":["self"]}' >/dev/null
own=$(json "${R[@]}" "$a/auth/tokens" --json '{"user":"self"}' | jq -r .token)
same "another secret or another key does not pass behind a good request" "200 401 200 403" \
    "$(in_a_row "$own GET /kv/free" "${own%?}x GET /kv/free" "$own GET /kv/free" "$own GET /kv/app/a")"
same "nor does a right that is gone, or a token" "200 200 403 403 200 401" \
    "$(in_a_row "$own PUT /kv/free 1" "$own"' PUT /auth/roles/self {"grants":[{"resource":"auth","actions":["admin"]}]}' \
        "$own GET /kv/free" "$own PUT /kv/free 2" "$own DELETE /auth/tokens/$(cut -d- -f2 <<<"$own")" "$own GET /auth/whoami")"
json "${R[@]}" -X DELETE "$a/auth/users/self" "$a/auth/roles/self" >/dev/null
short=$(json "${R[@]}" "$a/auth/tokens" --json '{"ttl":"2s"}' | jq -r .token)
same "or one whose time is over" "200 401" \
    "$(json --rate 20/m -o /dev/null -w '%{http_code}\n' -H "$(bearer "$short")" "$a/kv/{free,free}" | paste -sd ' ')"

# Nobody is locked out, and nobody guesses.
same "the last administrator stays" last_administrator "$(code "${R[@]}" -X DELETE "$b/auth/users/root")"
same "a role in use stays" role_in_use "$(code "${R[@]}" -X DELETE "$b/auth/roles/app")"
for i in $(seq 12); do last=$(code -u "poor:guess $i" "$a/kv/free"); done
same "who guesses has to wait" rate_limited "$last"
same "a token goes on meanwhile" 200 "$(status -H "$(bearer "$poor")" "$a/auth/whoami")"

# The command line.
export PARLEY_ENDPOINTS PARLEY_AUTH_TOKEN=$root
PARLEY_ENDPOINTS=$(endpoints)
echo 'correct horse' | PARLEY_AUTH_TOKEN= "$PARLEY_BIN" login zoe --token-file "$WORK/token"
same "a login leaves a file that nobody else can read" 600 "$(stat -c %a "$WORK/token")"
cp "$WORK/token" "$WORK/replaced"
echo 'correct horse' | PARLEY_AUTH_TOKEN= "$PARLEY_BIN" login zoe --token-file "$WORK/replaced"
same "and keeps the token that it replaces" "600 $(cat "$WORK/token")" "$(stat -c %a "$WORK/replaced.previous") $(cat "$WORK/replaced.previous")"
check "it is good for what zoe may do" "$PARLEY_BIN" put app/x 1 --token-file "$WORK/token"
check "and for nothing else" exits_with 1 "$PARLEY_BIN" get app/x --token-file "$WORK/token" 2>"$WORK/denied"
check "because the permission is missing" grep -qE 'permission|may not' "$WORK/denied"
check "the environment is good for the administrator" "$PARLEY_BIN" status
same "users are listed" '["poor","root","zoe"]' "$("$PARLEY_BIN" user list | jq -c '[.items[].name]')"
"$PARLEY_BIN" logout --token-file "$WORK/token"
same "after a logout the token is nothing" 401 "$(status -H "$(bearer "$(cat "$WORK/token")")" "$a/auth/whoami")"

# A node that joins, and restarts.
NODES="1 2 3 4"
"$PARLEY_BIN" serve --name n4 --listen "127.0.0.1:$((PORT + 3))" --data-dir "$WORK/n4" --join "$a" </dev/null >>"$WORK/n4.log" 2>&1 &
PID[4]=$!
joined() { [ "$(json "${R[@]}" "$(url 4)/kv/free")" = 1 ]; }
check "a node joins by the token in its environment" within 30 joined
same "and asks who is there" 401 "$(status "$(url 4)/kv/free")"
for i in 1 2 3; do end KILL $i; done
for i in 1 2 3; do start $i; done
wait_ready
same "after a restart strangers stay out" 401 "$(status "$b/kv/free")"
same "and users come in" 1 "$(json "${R[@]}" "$b/kv/free")"

# All administrators have lost their tokens: the machine lets one in.
way_in=$(PARLEY_ENDPOINTS=$b PARLEY_AUTH_TOKEN= "$PARLEY_BIN" recover "$WORK/n2" --administrator keeper)
same "who can read a node's data folder finds a way in" '"keeper" ["admin"]' "$(json -H "$(bearer "$way_in")" "$c/auth/whoami" | jq -c '.user, .roles' | xargs -d '\n')"
same "which nobody else can" 600 "$(stat -c %a "$WORK/n2/recovery-token")"
same "nor is it good at another node" 401 "$(status -H "$(bearer "$(cat "$WORK/n2/recovery-token")")" "$a/kv/free")"

# A running node may rename a file before grep opens it.
check "no secret is in any log or in any file in the clear" within 5 \
    no_match -rlF -e "${root##*-}" -e "correct horse" -e "nothing at all" -e "${way_in##*-}" "$WORK"/n?.log "$WORK"/n1 "$WORK"/n2
check "everybody is let in again" get -o /dev/null "${R[@]}" -X PUT "$c/auth?enabled=false"
open() { [ "$(status "$a/kv/free")" = 200 ]; }
check "at every node" within 5 open
