#!/usr/bin/env bash
# Clusters of the previous release move to a secret under load, by the steps of Encryption.md.
. "$(dirname "$0")/lib.sh"
. "$(dirname "$0")/releases-lib.sh"
. "$(dirname "$0")/secret-lib.sh"
OLD=${OLD_BIN:-$WORK/old}
[ -x "$OLD" ] || install_release "$PREVIOUS_RELEASE" "$OLD"
cd "$WORK"
"$PARLEY_BIN" secret | publish secret
"$PARLEY_BIN" ca --secret-file secret >secret.crt

restart() { # restart NODE FLAG...
    "$PARLEY_BIN" members check-stop "n$1" --wait 1m >/dev/null && end TERM "$1" && start "$@" &&
        await_ready "$1" && await_load
}

say "an open cluster"
SCHEME=http
for i in $NODES; do PARLEY_BIN=$OLD start "$i"; done
await_ready 1 2 3
configure_load http
start_load
PARLEY_ENDPOINTS=$(endpoints)
export PARLEY_ENDPOINTS
for i in $NODES; do check "n$i gets the secret" restart "$i" --secret-file secret --allow-insecure; done
unset PARLEY_ENDPOINTS
SCHEME=https
log_in secret
for i in $NODES; do "$PARLEY_BIN" members move "n$i" "$(url "$i")" >/dev/null; done
add_user app
configure_load https --cacert secret.crt -H "Authorization: Bearer $("$PARLEY_BIN" token create --user app | tail -1)"
await_load
for i in $NODES; do check "n$i is secured" restart "$i" --secret-file secret; done
stop_load "from an open cluster"
for i in $NODES; do
    same "n$i refuses an anonymous client" 401 "$(status --cacert secret.crt "$(url "$i")/kv/load/0")"
    same "and a stranger as a peer" 403 "$(status --cacert secret.crt "$(url "$i")/peer/cluster")"
done
end_all
rm -r n? "$XDG_CONFIG_HOME"

say "a cluster with its own CA, whose clients have certificates"
"$OLD" certs own --node n1=127.0.0.1 --node n2=127.0.0.1 --node n3=127.0.0.1 --client app --client ops >/dev/null
for i in $NODES; do
    PARLEY_BIN=$OLD start "$i" --tls-cert "own/n$i.crt" --tls-key "own/n$i.key" --tls-client-ca own/ca.crt
done
await_ready 1 2 3
cp own/ca.crt clients.crt
configure_load https --cacert clients.crt --cert own/app.crt --key own/app.key
start_load
PARLEY_ENDPOINTS=$(endpoints)
export PARLEY_ENDPOINTS PARLEY_CA=$WORK/clients.crt PARLEY_CLIENT_CERT=$WORK/own/ops.crt PARLEY_CLIENT_KEY=$WORK/own/ops.key
# Its root is no administrator, so the secret needs another user.
get --cacert own/ca.crt --cert own/ops.crt --key own/ops.key "$(url 1)/auth/bootstrap" --json '{"user":"ops"}' >/dev/null
PARLEY_BIN=$OLD add_user app
PARLEY_BIN=$OLD add_user root
"$OLD" auth enable >/dev/null
for i in $NODES; do
    check "n$i gets the secret" \
        restart "$i" --secret-file secret --tls-cert "own/n$i.crt" --tls-key "own/n$i.key" --tls-client-ca own/ca.crt
done
cat own/ca.crt secret.crt | publish clients.crt
for i in $NODES; do check "n$i drops its own certificate" restart "$i" --secret-file secret --tls-client-ca own/ca.crt; done
stop_load "from its own CA"
same "a node's old certificate is no longer a peer's" 403 \
    "$(status --cacert secret.crt --cert own/n1.crt --key own/n1.key "$(url 2)/peer/cluster")"
unset PARLEY_ENDPOINTS PARLEY_CA PARLEY_CLIENT_CERT PARLEY_CLIENT_KEY
log_in secret
check "the secret logs in as an administrator of its own" says '"user": ?"secret-root"' "$PARLEY_BIN" auth show --json
check "who manages users" add_user another
