#!/usr/bin/env bash
# The command line on a node with TLS and authentication: what child commands inherit, rotated token files, and Retry-After.
# shellcheck disable=SC2016 # the child commands expand their own variables
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/secured.sh
. "$(dirname "$0")/secured.sh"
NODES=1
PATH=$(dirname "$PARLEY_BIN"):$PATH
cd "$WORK"
# shellcheck disable=SC2119 # no flags
start_secured
enable_authentication
export PARLEY_ENDPOINTS
PARLEY_ENDPOINTS=$(url 1)
admin role set all --allow 'write,watch,acquire=*' >/dev/null
for user in alice bob slow; do
    admin user set "$user" --role all >/dev/null
    token=$(admin token make --user "$user")
    echo "$token" >"$user"
done
alice=$(<alice) bob=$(<bob)
export bob
mkdir bin
printf '#!/bin/sh\ncd / && parley auth | jq -r .user\n' >bin/who-am-i
chmod +x bin/who-am-i
PATH=$WORK/bin:$PATH

# token create and token revoke, and their aliases
for verbs in "create revoke" "make end"; do
    read -r create revoke <<<"$verbs"
    token=$(admin token "$create" --user alice)
    same "token $create prints a working token" alice "$(PARLEY_AUTH_TOKEN=$token who-am-i)"
    for wrong in backup "$token" "${token##*-}"; do
        code=0
        said=$(admin token "$revoke" "$wrong" 2>&1) || code=$?
        same "token $revoke with a name or a secret exits with 3" 3 "$code"
        check "it explains ids" grep -q "16 hexadecimal digits.*parley token list" <<<"$said"
        same "it prints no secret" 0 "$(grep -c "${token##*-}" <<<"$said")"
    done
    said=$(curl -s -X DELETE --oauth2-bearer "$token" "$(url 1)/auth/tokens/$token")
    same "the node does not echo a secret" "token_not_found 0" "$(jq -r .code <<<"$said") $(grep -c "${token##*-}" <<<"$said")"
    # A running node may rename a file before grep opens it.
    check "nor write it to its data directory" within 5 no_match -rlF "${token##*-}" "$WORK/n1"
    id=${token#parley-}
    admin token "$revoke" "${id%-*}" >/dev/null
    same "token $revoke invalidates it" 401 "$(status -H "Authorization: Bearer $token" "$(url 1)/auth/whoami")"
done

# Commands under a lock
export PARLEY_AUTH_TOKEN=$alice
same "a command under a lock keeps the credential" alice "$(parley lock a -- who-am-i)"
for other in PARLEY_AUTH_TOKEN=$bob PARLEY_TOKEN_FILE=$WORK/bob; do
    same "and may use ${other%%=*} instead" bob "$(parley lock a -- env "$other" who-am-i)"
done
check "it has the fencing token" parley lock a -- sh -c 'parley put report done --fence "a:$PARLEY_FENCING_TOKEN" >/dev/null'
check "a nested lock has its own" parley lock a -- parley lock b -- sh -c 'parley put report again --fence "b:$PARLEY_FENCING_TOKEN" >/dev/null'
same "a nested lock passes on another credential" bob "$(parley lock a -- sh -c 'PARLEY_AUTH_TOKEN=$bob parley elect b -- who-am-i')"
check "PARLEY_TOKEN alone is an error that names its successor" grep -q 'set PARLEY_AUTH_TOKEN instead' \
    <<<"$(PARLEY_AUTH_TOKEN='' PARLEY_TOKEN=$bob parley get report 2>&1)"
check "except beside --token-file" env PARLEY_AUTH_TOKEN= PARLEY_TOKEN=x "$PARLEY_BIN" auth --token-file "$WORK/bob"
same "and no child inherits it" unset "$(PARLEY_TOKEN=$bob parley lease hold --ttl 5s -- sh -c 'echo "${PARLEY_TOKEN-unset}"')"

# Flags reach every kind of child, also in another directory
with_flags() { # with_flags ARGUMENT...: runs who-am-i under that command, without any variable
    env -u PARLEY_AUTH_TOKEN -u PARLEY_ENDPOINTS -u PARLEY_CA parley "$@" --endpoints "$(url 1)" --ca certs/ca.crt --token-file bob -- who-am-i
}
parley semaphore set s --permits 1 >/dev/null
for command in 'lock a' 'elect e' 'semaphore s' 'lease hold --ttl 5s' 'watch --key report --from 1 --max 1'; do
    # shellcheck disable=SC2086 # several words
    same "$command passes its flags on" bob "$(with_flags $command)"
done
task=$(parley task add who 1 | jq -r .id)
with_flags worker --kinds who --once
same "a worker does" bob "$(parley task wait "$task")"
job=$(parley job create --from 0 --to 1 --size 1 --combine concat | jq -r .id)
same "a job does" bob "$(with_flags job run "$job" | jq -r .result)"
same "a token from a pipe is passed on" bob "$(PARLEY_AUTH_TOKEN='' parley lock a --token-file <(echo "$bob") -- who-am-i)"
same "an exported credential stays the child's" alice "$(parley lock a --token-file bob -- who-am-i)"
unset PARLEY_AUTH_TOKEN

# Rotation: the old token is revoked, and the new one arrives a moment later
new_token() { admin token make --user alice >next && mv next rotating; }
has() { grep -q "$1" "$2"; }
new_token
get -H "Authorization: Bearer $alice" -X PUT "$(url 1)/groups/g?partitions=1" >/dev/null
job=$(parley job create --from 0 --to 1 --size 1 --combine concat --token-file alice | jq -r .id)
await='touch "$0.started"; until [ -e rotated ]; do sleep 0.1; done; who-am-i'
declare -A running=()
background() { # background NAME ARGUMENT...
    PARLEY_TOKEN_FILE=rotating parley "${@:2}" >"$1.out" 2>&1 &
    running[$1]=$! PID[$1]=$!
}
background lock lock held --ttl 7s -- sh -c "$await" lock
background lease lease hold --ttl 7s -- sh -c "$await" lease
background job job run "$job" -- sh -c "$await" job
for name in lock lease job; do within 10 test -e "$name.started"; done
background waiter lock held -- who-am-i
background worker worker --kinds late --once -- who-am-i
background watch watch --key late --max 1
background events events follow --topic late --max 1
background group group join g w --hold
within 10 has partitions group.out
sleep 1
old=$(<rotating) old=${old#parley-}
admin token end "${old%-*}" >/dev/null
sleep 2.5 # longer than the interval of the renewals
new_token
touch rotated
task=$(parley task add late 1 --token-file alice | jq -r .id)
parley put late 1 --token-file alice >/dev/null
parley events publish late news --token-file alice >/dev/null
same "the worker takes a task with the new token" alice "$(parley task wait "$task" --token-file alice)"
kill -TERM "${running[group]}"
is_gone() { ! kill -0 "$1" 2>/dev/null; }
for name in "${!running[@]}"; do
    within 10 is_gone "${running[$name]}" || true
    end KILL "$name"
    if [ "$STATUS" = 0 ]; then ok "$name survives the rotation"; else bad "$name ended with $STATUS: $(<"$name.out")"; fi
done
started=$SECONDS
echo parley-0-0 >wrong
same "a token that never worked fails" 1 "$(parley get late --token-file wrong --timeout 30s 2>/dev/null || echo $?)"
check "at once" [ $((SECONDS - started)) -lt 4 ]

# Retry-After
admin limit set slow --requests 1 >/dev/null
put_slowly() { parley put k 1 --token-file slow --timeout 20s >/dev/null; }
for n in 1 2 3; do check "put $n waits for the rate limit" put_slowly; done
is_limited() { [[ $(parley put k 1 --token-file slow --timeout 900ms 2>&1) == *rate_limited* ]]; }
check "but not beyond --timeout" within 5 is_limited
same "a lock waits for it too" slow "$(parley lock a --token-file slow -- who-am-i)"
