#!/usr/bin/env bash
# Channels between peers under load, with TLS and authentication: steady traffic, node failures and a revocation.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/secured.sh
. "$(dirname "$0")/secured.sh"
certs=$WORK/certs
restart() { # restart NODE: with a CA file of its own
    end KILL "$1"
    cp "$PARLEY_CA" "$certs/ca$1.pem"
    start "$1" --tls-cert "$certs/n$1.crt" --tls-key "$certs/n$1.key" --tls-ca "$certs/ca$1.pem" --cluster-key-file "$WORK/cluster.key"
    wait_ready
}
load() { # load DURATION
    "$PARLEY_BIN" check --endpoints "$(endpoints)" --clients 32 --duration "$1" >"$WORK/check.log" 2>&1 &
    PID[load]=$!
}
term() { get "$(url 1)/leader" | jq -e .term; }
descriptors() { find "/proc/${PID[$1]}/fd" -lname 'socket:*' 2>/dev/null | wc -l; }
ca() { (cd "$certs" && openssl ca -config ca.conf -cert ca.crt -keyfile ca.key "$@" 2>/dev/null); }

PARLEY_BIN=$(realpath "$PARLEY_BIN")
cd "$WORK" || exit
# shellcheck disable=SC2119 # no flags
start_secured
enable_authentication
act_as root

before=$(term)
load 70s
check "requests are linearizable under steady load" wait "${PID[load]}"
same "without an election" "$before" "$(term)"
check "and with few sockets" test "$(descriptors "$(leader)")" -le 40

load 25s
sleep 3
paused=$(leader)
signal STOP "$paused"
sleep 4
signal CONT "$paused"
for i in $NODES; do
    sleep 3
    restart "$i"
done
check "requests are linearizable while nodes freeze and crash" wait "${PID[load]}"

# The revoked node does not get the CRL, so only the sender can close its streams.
first=$(leader)
revoked=$((first % 3 + 1))
other=$((revoked % 3 + 1))
printf '%s\n' '[ca]' default_ca=own '[own]' database=index default_md=sha256 >"$certs/ca.conf"
: >"$certs/index"
ca -revoke "n$revoked.crt"
load 20s
sleep 3
for i in "$first" "$other"; do
    ca -gencrl -crldays 30 >>"$certs/ca$i.pem"
    signal HUP "$i"
done
# Responses carry entries too, and a node rechecks the connections that it has accepted twice a second.
within 10 grep -q 'closing the TLS connections of' "n$first.log"
check "the others accept a write after a revocation" get -o /dev/null -X PUT -d 1 "$(url "$first")/kv/secret"
sleep 0.5
same "the revoked node does not get it" 404 "$(status "$(url "$revoked")/kv/secret?consistency=stale")"
check "and the leader logs why" within 10 grep -q "n$revoked can't be reached: .*certificate revoked" "n$first.log"
