#!/usr/bin/env bash
# Authentication closes the peer routes without a further flag, and nodes still join, restart and recover a lost disk.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
root() { curl -s -m 15 -H "Authorization: Bearer $token" "$@"; }
parley() { PARLEY_AUTH_TOKEN=$token "$PARLEY_BIN" "$@" --endpoints "$(endpoints)"; }
serves() { [ "$(root "$(url "$1")/kv/secret")" = private-value ] && [ "$(status "$(url "$1")/readyz")" = 200 ]; }
is_closed() { [ "$(status "$(url "$1")/peer/cluster")" = 403 ]; }
secret_of() { head -1 "$WORK/n$1/peer-secret" 2>/dev/null; }
shares_secret() { [ -n "$(secret_of "$1")" ] && [ "$(secret_of "$1")" = "$(secret_of "$2")" ]; }
has_newest_level() { grep -q "level $NEWEST_LEVEL" "$WORK/n$1.log"; }
join() { # join NODE PORT-OF-NODE [TOKEN]
    env ${3:+"PARLEY_AUTH_TOKEN=$3"} "$PARLEY_BIN" serve --name "n$1" --listen "127.0.0.1:$((PORT + $2 - 1))" --data-dir "$WORK/n$1" \
        --join "$(url 1),$(url 2)" </dev/null >>"$WORK/n$1.log" 2>&1 &
    PID[$1]=$!
}

token=
start_all
wait_ready
within 10 has_newest_level 1
same "without authentication the peer routes are open" 200 "$(status "$(url 1)/peer/cluster")"
token=$("$PARLEY_BIN" auth bootstrap --endpoints "$(endpoints)")
parley put secret private-value >/dev/null
end TERM 3
parley auth enable >/dev/null
check "enabling authentication closes them" within 5 is_closed 1
for route in "POST messages" "POST standing" "POST findings" "POST faults" "GET snapshots/1-1" "GET cluster" "GET unknown"; do
    same "$route is refused" 403 "$(status -X "${route% *}" -H 'Range: bytes=0-' "$(url 1)/peer/${route#* }")"
done
same "so is a wrong secret" 403 "$(status -H "Parley-Peer-Secret: n2 $(printf '%032d' 0)" "$(url 1)/peer/cluster")"
same "and the mark of a node without one" 403 "$(status -H "Parley-Peer-Secret: n2 none" "$(url 1)/peer/cluster")"
same "and an unknown token" 403 "$(status -H "Authorization: Bearer parley-1-2" "$(url 1)/peer/cluster")"
parley user set alice >/dev/null
same "and a user's token" 403 "$(status -H "Authorization: Bearer $(parley token make --user alice)" "$(url 1)/peer/cluster")"
same "an administrator's token opens no checkpoint" 403 "$(root -o /dev/null -w '%{http_code}' "$(url 1)/peer/snapshots/1-1")"

secret=$(secret_of 1)
same "the secret's file is private" 600 "$(stat -c %a "$WORK/n1/peer-secret")"
no_output "a request for a delivery returns nothing" get "$(url 1)/peer/secret" -d n2
same "and is refused for a name that is no member" 404 "$(status "$(url 1)/peer/secret" -d stranger)"
same "a secret that was not asked for is refused" 403 "$(status -X PUT "$(url 1)/peer/secret" -d "$(printf '%064d' 0)")"
parley backup "$WORK/backup.parley" >/dev/null
{ get "$(url 1)/peer/secret"; cat "$WORK/backup.parley" "$WORK"/n?.log; } >"$WORK/visible"
same "backups and logs don't hold the secret" 0 "$(grep -ca "$secret" "$WORK/visible" || true)"

signal STOP 1
signal STOP 2
start 3
within 10 curl -so /dev/null "$(url 3)/livez"
check "a node that was down meanwhile is closed before it hears of it" is_closed 3
signal CONT 1
signal CONT 2
end TERM 3
rm "$WORK/n3/peer-secret"
start 3
check "without its secret it gets a copy, and catches up" within 20 serves 3
check "and closes its peer routes" within 5 is_closed 3
end KILL 2
rm -rf "$WORK/n2"
start 2
check "a founder that lost its disk returns without a token" within 20 serves 2
check "with the same secret" within 5 shares_secret 1 2

join 4 4
wait "${PID[4]}" || true
check "a new node without a token is told why it can't join" grep -q unauthenticated "$WORK/n4.log"
join 4 4 "$token"
check "with a token it joins" within 20 serves 4
end KILL 4
rm -rf "$WORK/n4"
join 4 4
check "and returns from a lost disk without one" within 20 serves 4
end KILL 4
rm -rf "$WORK/n4"
join 4 5 "$token"
check "at another address it returns with the token" within 30 serves 5

parley members remove n4 --wait 30s >/dev/null
end KILL 4
has_new_secret() { grep -q '"revoked":"[^"]*,4-5"' "$WORK/n1/peer-secret"; }
check "a removal replaces the secret" within 30 has_new_secret
proof=$(printf 'parley peer request' | openssl dgst -sha256 -hmac "$(secret_of 1)" -r | cut -c1-32)
with_secret() { status -H "Parley-Peer-Secret: n2 $proof" "$(url "$1")/peer/cluster"; }
same "the new one admits a peer" 200 "$(with_secret 1)"
openssl rand -hex 16 >"$WORK/key"
for insecure in true false; do
    for i in $NODES; do
        end TERM "$i"
        check "the others serve while node $i gets a cluster key" parley put rolled "$i"
        PARLEY_ALLOW_INSECURE=$insecure start "$i" --cluster-key-file "$WORK/key"
        wait_ready
    done
done
for i in $NODES; do same "node $i then rejects the secret" 403 "$(with_secret "$i")"; done

end_all
start 1
within 10 curl -so /dev/null "$(url 1)/livez"
check "a node that restarts alone keeps its peer routes closed" is_closed 1
end_all

for i in $NODES; do
    rm -rf "$WORK/n$i"
    "$PARLEY_BIN" restore "$WORK/backup.parley" --name "n$i" --data-dir "$WORK/n$i" --cluster "$(cluster)" \
        --cluster-name restored >/dev/null
done
start_all --cluster-name restored
for i in $NODES; do check "restored node $i serves" within 20 serves "$i"; done
check "they share a secret" within 5 shares_secret 1 2
check "which is new" differs "$secret" "$(secret_of 1)"
check "which it requires" is_closed 1
parley auth disable >/dev/null
is_open() { [ "$(status "$(url 1)/peer/cluster")" = 200 ]; }
check "disabling authentication opens the routes again" within 5 is_open
