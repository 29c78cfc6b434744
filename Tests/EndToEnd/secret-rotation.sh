#!/usr/bin/env bash
# The secret is rotated under load, one node at a time. Nothing fails, and the old secret ends with its removal.
. "$(dirname "$0")/lib.sh"
. "$(dirname "$0")/secret-lib.sh"
cd "$WORK"
for name in old new; do
    "$PARLEY_BIN" secret >$name
    "$PARLEY_BIN" ca --secret-file $name >$name.crt
done
for i in $NODES; do cp old "secret$i" && start "$i" --secret-file "secret$i"; done
await_ready 1 2 3
log_in old
add_user app
bearer="Authorization: Bearer $("$PARLEY_BIN" token create --user app | tail -1)"
cp config/parley/contexts/secret/login.pem old-login.pem
cat old.crt new.crt >both.crt
put_as_old() { status --cacert both.crt --cert old-login.pem -X PUT "$(url 1)/kv/a" -d "$1"; }
configure_load https --cacert old.crt -H "$bearer"
start_load
"$PARLEY_BIN" token create --join | publish token
"$PARLEY_BIN" serve --name n4 --data-dir n4 --listen "$(address 4)" --join "$(url 1)" --token-file token \
    </dev/null >>n4.log 2>&1 &
PID[4]=$!
await_ready 4

changes() { grep -c 'this node uses the CA' "n$1.log" || true; }
has_changed() { [ "$(changes "$1")" -gt "$2" ]; }
deploy() { # deploy NODE SECRET...
    local before
    before=$(changes "$1")
    cat "${@:2}" | publish "secret$1"
    within 10 has_changed "$1" "$before" && await_load
}
orders() { findings secret_rotating detail | jq '[.[] | sub("^n. "; "")] | unique | length'; }
all_agree() { equals 1 "$(orders)"; }

for i in $NODES; do check "n$i adds the new secret" deploy "$i" old new; done
check "the doctor shows the rotation on each node" within 15 has_findings secret_rotating 4
check "n1 swaps the secrets" deploy 1 new old
same "the doctor shows nodes at different steps" 2 "$(orders)"
for i in 2 3; do check "n$i swaps the secrets" deploy "$i" new old; done
check "and then their agreement" within 15 all_agree
same "the old login still works" 201 "$(put_as_old 1)"
get --cacert old.crt "$(url 1)/ca" >fetched.crt
configure_load https --cacert fetched.crt -H "$bearer"
log_in new
for i in $NODES; do check "n$i removes the old secret" deploy "$i" new; done
stop_load "the rotation"

same "the old login has ended" 401 "$(put_as_old 2)"
check "the old secret no longer logs in" exits_with 1 log_in old
same "neither has changed the key or the current login" 1 "$("$PARLEY_BIN" get a)"
check "the old CA no longer verifies a node" exits_with 60 curl -s --cacert old.crt "$(url 1)/livez"
check "the doctor is quiet" within 15 has_findings 'certificate|secret' 0
check "the host without the secret has followed" "$PARLEY_BIN" put a 3 --context secret --endpoints "$(url 4)"

proof=$(printf 'parley peer request' | openssl dgst -sha256 -hmac "$(head -1 n4/peer-secret)" -r | cut -c1-32)
cat n4/tls/node.key n4/tls/node.crt >host.pem
as_host() { status --cacert new.crt --cert host.pem "$@" "$(url 1)/peer/cluster"; }
is_locked_out() { [ "$(as_host -H "Parley-Peer-Secret: n4 $proof")" = 403 ]; }
same "its certificate alone is no peer's" 403 "$(as_host)"
same "with the peer secret, it is" 200 "$(as_host -H "Parley-Peer-Secret: n4 $proof")"
"$PARLEY_BIN" members remove n4 >/dev/null
check "until its member is removed" within 30 is_locked_out
