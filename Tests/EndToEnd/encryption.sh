#!/usr/bin/env bash
# An encrypted cluster whose clients show certificates; new certificates while it runs; and a cluster in plain text that
# becomes an encrypted one, node by node, while clients write.
. "$(dirname "$0")/lib.sh"
certs=$WORK/certs
scheme=https
url() { echo "$scheme://127.0.0.1:$((PORT + $1 - 1))"; }
# curl reads its certificates from here, whoever calls it.
export CURL_HOME=$WORK
show() { # show NAME: from now on curl and parley show this certificate
    printf 'cacert = "%s"\n' "$certs/ca.crt" >"$WORK/.curlrc"
    [ -z "$1" ] || printf 'cert = "%s"\nkey = "%s"\n' "$certs/$1.crt" "$certs/$1.key" >>"$WORK/.curlrc"
    export PARLEY_CA=$certs/ca.crt PARLEY_CLIENT_CERT=${1:+$certs/$1.crt} PARLEY_CLIENT_KEY=${1:+$certs/$1.key}
}
tls() { echo --tls-cert "$certs/n$1.crt" --tls-key "$certs/n$1.key" --tls-client-ca "$certs/clients.pem"; }
revoke() { # revoke NAME: the authority takes this certificate back
    local serial
    serial=$(openssl x509 -in "$certs/$1.crt" -noout -serial | cut -d= -f2)
    printf 'R\t300101000000Z\t260101000000Z\t%s\tunknown\t/CN=%s\n' "$serial" "$1" >"$certs/index"
    printf '[ca]\ndefault_ca=own\n[own]\ndatabase=%s\n' "$certs/index" >"$certs/openssl.conf"
    openssl ca -gencrl -config "$certs/openssl.conf" -cert "$certs/ca.crt" -keyfile "$certs/ca.key" -md sha256 -crldays 9 \
        >"$certs/revoked.pem" 2>/dev/null
    cat "$certs/ca.crt" "$certs/revoked.pem" >"$certs/new.pem"
    mv "$certs/new.pem" "$certs/clients.pem"
}
code() { curl -s -m 5 "$@" | jq -r .code; }
nodes=(--node n1=127.0.0.1 --node n2=127.0.0.1,localhost --node n3=127.0.0.1)

"$PARLEY_BIN" certs "$certs" "${nodes[@]}" --client alice --client bob >/dev/null
cp "$certs/ca.crt" "$certs/clients.pem"
same "only their owner may read the keys" 600 "$(stat -c %a "$certs/n1.key")"
check "certificates are not replaced by mistake" grep -q "already exists" <<<"$("$PARLEY_BIN" certs "$certs" --client alice 2>&1)"
check "they hold by another program's judgement" openssl verify -CAfile "$certs/ca.crt" "$certs/n2.crt" "$certs/alice.crt"

show alice
for i in 1 2 3; do start "$i" $(tls "$i"); done
wait_ready
get -o /dev/null -X PUT "$(url 1)/kv/a" -d 1
same "an encrypted cluster answers" 1 "$(get "$(url 3)/kv/a")"
same "the command line asks it, too" 1 "$("$PARLEY_BIN" get a --endpoints "$(url 2)")"
if unshare --mount true 2>/dev/null; then
    mkdir "$WORK/system"
    cp "$certs/ca.crt" "$WORK/system/ca-certificates.crt"
    openssl rehash "$WORK/system"
    # For this command alone, the cluster's authority is among the system's.
    as_public() { unshare --mount sh -c 'mount --bind "$0" /etc/ssl/certs && exec "$@"' "$WORK/system" "$@" 2>&1; }
    # Of another name: OpenSSL looks into the system's folder only for an issuer whose name the file lacks.
    openssl req -x509 -newkey ed25519 -nodes -subj /CN=foreign -keyout "$WORK/foreign.key" -out "$WORK/foreign.crt" 2>/dev/null
    same "who names no authority believes the system's" 1 "$(as_public env -u PARLEY_CA "$PARLEY_BIN" get a --endpoints "$(url 2)")"
    check "who names one believes no other" grep -qi certificate \
        <<<"$(as_public "$PARLEY_BIN" get a --endpoints "$(url 2)" --ca "$WORK/foreign.crt" || true)"
else
    skip "replacing the system's CA certificates needs root"
fi
same "plain text is refused" encryption_needed "$(code "http://127.0.0.1:$PORT/kv/a")"
same "but for probes" 200 "$(status "http://127.0.0.1:$PORT/livez")"
same "a client is no node" unproven_peer "$(code -X POST "$(url 1)/peer/messages" -d x)"
show ""
same "who shows no certificate is refused" certificate_needed "$(code "$(url 1)/kv/a")"
check "and the error names the option" grep -q -e --client-cert <(curl -s -m 5 --cacert "$certs/ca.crt" "$(url 1)/kv/a")
same "with large bodies, too" certificate_needed "$(head -c 1000000 /dev/zero | code -X PUT "$(url 1)/kv/a" --data-binary @-)"
show bob
same "another user is let in" 1 "$(get "$(url 1)/kv/a")"
revoke bob
is_refused() { [ "$(status "$(url 1)/kv/a")" = 000 ]; }
check "until the certificate is revoked" within 10 is_refused
show alice
same "which leaves the others alone" 1 "$(get "$(url 1)/kv/a")"
same "metrics say when the node's certificate ends" "$(date -d "$(openssl x509 -in "$certs/n1.crt" -noout -enddate | cut -d= -f2)" +%s)" \
    "$(get "$(url 1)/metrics" | sed -n 's/^parley_certificate_end_timestamp_seconds //p')"
end KILL "$(leader)"
check "the others go on without their leader" within 10 get -o /dev/null -X PUT "$(url "$(leader)")/kv/a" -d 2
end_all

# A cluster in plain text, with a client that writes all the while; each write is tried again with its key until it is taken.
rm -rf "$WORK"/n? "$WORK"/n?.log
scheme=http
start_all
wait_ready
write_on() {
    local n=0 try began
    while [ ! -e "$WORK/enough" ] && [ "$SECONDS" -lt 200 ]; do
        n=$((n + 1)); try=$n; began=${EPOCHREALTIME/./}
        until curl -fs -m 5 -o /dev/null -X PUT "$(cat "$WORK/scheme")://127.0.0.1:$((PORT + try % 3))/kv/during/$n" -H "Idempotency-Key: d$n" -d "$n"; do
            try=$((try + 1)); echo "$n" >>"$WORK/again"; sleep 0.05
        done
        echo "$n" >"$WORK/written"
        echo "$(((${EPOCHREALTIME/./} - began) / 1000)) ms for write $n at $(date +%T)" >>"$WORK/took"
    done
}
echo http >"$WORK/scheme"
touch "$WORK/again"
write_on &
writer=$!
for i in 1 2 3; do
    end TERM "$i"
    start "$i" $(tls "$i") --allow-insecure
    wait_ready
done
scheme=https
for i in 1 2 3; do "$PARLEY_BIN" members move "n$i" "$(url "$i")" --endpoints "$(url 2)" >/dev/null; done
is_moved() { [ "$(get "$(url 1)/members" | jq -c '[.items[].peer_url | startswith("https")]')" = '[true,true,true]' ]; }
check "the members are reached by TLS" within 10 is_moved
echo https >"$WORK/scheme"
for i in 1 2 3; do
    end TERM "$i"
    start "$i" $(tls "$i")
    wait_ready
done
same "now plain text is refused" encryption_needed "$(code "http://127.0.0.1:$PORT/kv/a")"

# New certificates of the same authority, while all that goes on.
"$PARLEY_BIN" certs "$certs" "${nodes[@]}" --renew >/dev/null
taken_up() { [ "$(grep -l "new connections use them" "$WORK"/n?.log | wc -l)" = 3 ]; }
check "new certificates are taken up" within 10 taken_up
shown() { openssl s_client -connect "127.0.0.1:$PORT" </dev/null 2>/dev/null | openssl x509 -noout -serial; }
same "and shown" "$(openssl x509 -in "$certs/n1.crt" -noout -serial)" "$(shown)"
sleep 1
touch "$WORK/enough"
wait "$writer" || true
say "the slowest: $(sort -rn "$WORK/took" | head -3 | paste -sd ';')"
say "$(cat "$WORK/written") writes, $(wc -l <"$WORK/again") tries again"
check "writes went on" test "$(cat "$WORK/written")" -gt 30
same "none of them is lost" "$(cat "$WORK/written")" "$(get "$(url 1)/kv?prefix=during/&count" | jq .count)"
