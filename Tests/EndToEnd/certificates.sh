#!/usr/bin/env bash
# Certificates from a company CA: intermediates, separate CAs for nodes and users, expiry, revocation and rejected reloads.
# shellcheck source=lib.sh
. "$(dirname "$0")/lib.sh"
PARLEY_BIN=$(realpath "$PARLEY_BIN")
cd "$WORK"
url() { echo "https://127.0.0.1:$((PORT + $1 - 1))"; }
export CURL_CA_BUNDLE=$WORK/root.crt
AUTHORITY=('basicConstraints=critical,CA:TRUE' 'keyUsage=critical,keyCertSign,cRLSign')
EC=(ec -pkeyopt ec_paramgen_curve:P-256)

ca() { # ca ISSUER ARG...: runs `openssl ca`
    touch "$1.index"
    printf '%s\n' '[ca]' default_ca=own '[own]' "database=$1.index" new_certs_dir=. rand_serial=yes unique_subject=no \
        copy_extensions=copy default_md=sha256 policy=any '[any]' commonName=optional organizationalUnitName=optional >ca.conf
    openssl ca -batch -config ca.conf -cert "$1.crt" -keyfile "$1.key" "${@:2}" 2>>openssl.log
}
root() { # root NAME DAYS
    openssl req -config /dev/null -x509 -newkey "${EC[@]}" -nodes -subj "/CN=$1" -days "$2" -keyout "$1.key" -out "$1.crt" \
        -addext "${AUTHORITY[0]}" -addext "${AUTHORITY[1]}" 2>>openssl.log
}
issue() { # issue NAME ISSUER SUBJECT LIFETIME EXTENSION...: NAME.crt includes the issuer; an existing NAME.key is used
    local extension extensions=() key=(-newkey "${EC[@]}" -nodes -keyout "$1.key")
    [ ! -e "$1.key" ] || key=(-new -key "$1.key")
    for extension in "${@:5}"; do extensions+=(-addext "$extension"); done
    openssl req -config /dev/null "${key[@]}" -subj "$3" "${extensions[@]}" -out request.csr 2>>openssl.log
    ca "$2" -notext -in request.csr -out "$1.crt" -enddate "$(date -u -d "$4" +%y%m%d%H%M%SZ)"
    [ "$2" = root ] || cat "$2.crt" >>"$1.crt"
}
node() { issue "$1" "$2" / "${3:-50 days}" "subjectAltName=critical,DNS:$1.nodes.test,IP:127.0.0.1" "extendedKeyUsage=${4:-serverAuth,clientAuth}"; }
user() { issue "$1" "$2" "/CN=$1" "${3:-50 days}" extendedKeyUsage=clientAuth; }
replace() { cat "${@:2}" >new.pem && mv new.pem "$1"; } # replace FILE PART...
start_tls() { start "$1" --tls-cert "n$1.crt" --tls-key "n$1.key" --tls-ca "nodes$1.pem" --tls-client-ca users.pem --tls-peer-name '*.nodes.test'; }
as() { curl -s -m 5 --cert "$1.crt" --key "$1.key" "$(url "$2")$3" "${@:4}"; } # as NAME NODE PATH [ARG...]
code() { as "$@" | jq -r .code; }
rejected() { # by the node, during or just after the handshake; not for a closed port, a timeout or a missing file
    local code=0
    as "$1" 1 /version >/dev/null || code=$?
    [[ $code =~ ^(35|52|55|56)$ ]]
}
logged() { within 10 grep -qsE "$2" "n$1.log"; }
finding() { as alice "$1" /doctor | jq -e --arg code "$2" --arg text "$3" 'any(.findings[]; .code == $code and (.detail | test($text)))' >/dev/null; }
metric() { as alice 1 /metrics | awk -v name="$1" '$1 == name { print $2 }'; }
expiry() { date -d "$(openssl "$@" -noout | cut -d= -f2)" +%s; }
watch_as() { { as "$1" 1 "/watch?prefix=$1" -m 60 -N -D "$1.head" >/dev/null || true; } & PID[$1]=$!; within 5 grep -qs '^HTTP/1.1 200' "$1.head"; }
has_ended() { ! kill -0 "${PID[$1]}" 2>/dev/null; }
writes() { as alice 1 "/kv/$1?timeout=1s" -X PUT -d 1 -f >/dev/null; }

root root 100
root people 5
root partners 100
issue servers root /CN=servers '40 days' "${AUTHORITY[@]}"
issue branch root /CN=branch '40 days' "${AUTHORITY[@]}"
issue staff people /CN=staff '4 days' "${AUTHORITY[@]}"
openssl genrsa -traditional -out n2.key 2048 2>>openssl.log
node n1 servers
node n2 servers
node n3 branch
node n4 servers '50 days' serverAuth
node impostor people
user alice people
user bob staff
user carol partners
user stranger servers
for i in 1 2 3 4; do cp root.crt "nodes$i.pem"; done
ca people -gencrl -crlsec 1 >people.crl
replace users.pem people.crt people.crl partners.crt
sed -i '1s/^/\xef\xbb\xbf/; s/$/\r/' n1.crt n1.key

for i in $NODES; do start_tls "$i"; done
wait_ready
check "named certificates without a subject form a cluster" within 10 writes first
same "the users' CA makes no node" unproven_peer "$(code impostor 1 /peer/messages -d x)"
same "the nodes' CA makes no user" certificate_needed "$(code stranger 1 /kv/first)"
check "the log names that certificate" logged 1 '/CN=stranger. identifies neither a node nor a user'
same "a CA without a CRL works beside one that has a CRL" 1 "$(as carol 1 /kv/first)"

# Expiry of an intermediate, with an open watch and a saved session.
issue brief people /CN=brief '6 seconds' "${AUTHORITY[@]}"
user dave brief
watch_as dave
request() {
    printf 'GET /version HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n' |
        openssl s_client -quiet -connect "127.0.0.1:$PORT" -cert dave.crt -cert_chain brief.crt -key dave.key "$@" 2>/dev/null | grep -c '^HTTP/1.1 200'
}
same "requests work before the expiry" "1 1" "$(request -tls1_3 -sess_out session) $(request -tls1_2 -sess_out session)"
check "their sessions can't be resumed" test ! -s session

series=parley_tls_expiry_timestamp_seconds
same "an intermediate has a metric" "$(expiry x509 -in servers.crt -enddate)" "$(metric "$series"'{file="tls-cert",kind="intermediate"}')"
same "a CA has one" "$(expiry x509 -in people.crt -enddate)" "$(metric "$series"'{file="tls-client-ca",kind="authority"}')"
same "a CRL has one" "$(expiry crl -in people.crl -nextupdate)" "$(metric "$series"'{file="tls-client-ca",kind="crl"}')"
check "the doctor reports the CA" finding 1 certificate_ends 'authority /CN=people on n1 expires'
check "and the expired CRL" within 5 finding 1 certificate_ends 'CRL. /CN=people on n1 expired'
same "which locks nobody out" 1 "$(as alice 1 /kv/first)"

# Revocation of a user's intermediate and removal of a CA, while the node's own new key is invalid.
watch_as alice
watch_as bob
watch_as carol
cp n1.key good.key
replace n1.key n2.key
ca people -revoke staff.crt
ca people -gencrl -crldays 30 >people.crl
replace users.pem people.crt people.crl
check "a watch ends when its intermediate is revoked" within 10 has_ended bob
check "or its CA is removed" within 10 has_ended carol
check "or its intermediate expires" within 10 has_ended dave
check "other watches go on" kill -0 "${PID[alice]}"
for name in bob carol dave; do check "$name can't connect again" rejected "$name"; done
check "the log gives the reason" logged 1 'handshake from 127.0.0.1 failed: .*certificate revoked \(/CN=staff\)'
check "a key of another type is not used" logged 1 'stay as they were: .*n1.key.*mismatch'
check "the doctor reports that" finding 1 certificate_invalid n1.key
same "and so does a metric" 1 "$(metric parley_tls_reload_failed)"
replace n1.key good.key

# Revocation of a node's intermediate. That node does not get the CRL, and has a CA file that it must reject.
cp root.crt cli.pem
cli() { "$PARLEY_BIN" "$@" --ca cli.pem --client-cert alice.crt --client-key alice.key 2>&1; }
same "the command line reaches the node" 1 "$(cli get first --endpoints "$(url 3)")"
"$PARLEY_BIN" watch --key stream --endpoints "$(url 3)" --ca cli.pem --client-cert alice.crt --client-key alice.key >stream.out 2>&1 &
PID[stream]=$!
is_streaming() { writes stream && [ -s stream.out ]; }
within 10 is_streaming
ca root -revoke branch.crt
ca root -gencrl -crldays 30 >root.crl
replace cli.pem root.crt root.crl
sleep 1.1 # The command line looks at the file once a second.
as alice 1 /kv/stream -X PUT -d after-revocation -f >/dev/null
has_applied() { [ "$(as alice 3 '/kv/stream?consistency=stale')" = after-revocation ]; }
within 10 has_applied
for file in nodes1.pem nodes2.pem; do replace "$file" root.crt root.crl; done
replace nodes3.pem partners.crt
for i in 1 2 3; do signal HUP "$i"; done
check "a node keeps the CA of its own certificate" logged 3 'SIGHUP: .*n3.crt fails verification against nodes3.pem'
for i in 1 2; do logged "$i" 'SIGHUP: .*reloaded'; done
check "the revoked node's connections are closed" within 10 grep -qE 'closing .*revoked \(/CN=branch\)' n1.log n2.log
check "the others go on" within 15 writes secret
check "they log why they don't connect" within 10 grep -q "n3 can't be reached: .*certificate revoked" n1.log n2.log
check "the revoked node logs it too" logged 3 'alert certificate revoked'
same "it gets no more data" 404 "$(as alice 3 '/kv/secret?consistency=stale' -o /dev/null -w '%{http_code}')"
check "the command line rejects it" grep -q 'certificate revoked' <<<"$(cli get first --timeout 1s --endpoints "$(url 3)" || true)"
check "also on a watch that was open" omits after-revocation cat stream.out
same "but not the others" 1 "$(cli get secret --endpoints "$(url 2)")"
end TERM 2
start_tls 2
check "a restarted node does not wait for the revoked one" within 30 as alice 2 /readyz -f -o /dev/null

end KILL 3
NODES="1 4"
start_tls 4
check "a certificate for servers only is reported at startup" logged 4 'n4.crt is not valid for client authentication'
check "and by the node that rejects it" logged 1 'handshake .*certificate purpose \(n4.nodes.test\)'

# A single node, whose certificate has an intermediate. Users send only their leaf.
end_all
NODES=1
rm -r n1 n1.log
reload() { : >n1.log; signal HUP 1; logged 1 SIGHUP; }
cp n2.crt n1.crt
cp n2.key n1.key
cp root.crt nodes1.pem
start 1 --tls-cert n1.crt --tls-key n1.key --tls-ca nodes1.pem
wait_ready
watch_as n3
replace nodes1.pem root.crt root.crl
reload
check "the first CRL ends connections that were not asked for a certificate" within 10 has_ended n3
check "and a revoked one can't connect again" rejected n3
bench() { # bench CA [URL]. The duration must outlast a slow disk sync, or no put is counted
    PARLEY_CA=$1 "$PARLEY_BIN" bench put --duration 2s --keys 1 --connections 1 --endpoints "${2:-$(url 1)}" 2>&1
}
iconv -t UTF-16 servers.crt >wide.crt
measured=$(bench wide.crt) || say "$measured"
check "bench accepts an intermediate as its CA, in UTF-16" grep -qE '^put +1 conn. +[1-9][0-9,]* +0 ' <<<"$measured"
check "it checks the host" grep -q 'not valid for localhost' <<<"$(bench root.crt "https://localhost:$PORT" || true)"
ca servers -revoke n2.crt
ca servers -gencrl -crldays 30 | cat root.crt - >revoked.pem
check "and CRLs" grep -q 'certificate revoked' <<<"$(bench revoked.pem || true)"

end KILL 1
openssl req -config /dev/null -x509 -key root.key -subj /CN=root -days 1 -addext "${AUTHORITY[0]}" -out earlier.crt
cp root.crt users.pem
start 1 --tls-cert n1.crt --tls-key n1.key --tls-client-ca users.pem
wait_ready
user alice root
user held root
openssl x509 -in stranger.crt -out leaf.crt
cat root.crt servers.crt >both.pem
within 10 writes leaf
same "a client's chain is completed from its CA file" 1 \
    "$("$PARLEY_BIN" get leaf --endpoints "$(url 1)" --ca both.pem --client-cert leaf.crt --client-key stranger.key)"
ca root -revoke held.crt -crl_hold holdInstructionReject
ca root -gencrl -crl_lastupdate 20200101000000Z -crl_nextupdate 20200102000000Z >hold.crl
sed -i '/CN=held$/d' root.index
ca root -gencrl -crlhours 72 >fresh.crl
mkdir twin
(cd twin && root root 100 && ca root -gencrl -crldays 30 >root.crl)
replace users.pem root.crt hold.crl twin/root.crl
reload
check "a CRL with a wrong signature is logged" logged 1 'CRL of /CN=root in users.pem is ignored'
check "and reported" within 5 finding 1 certificate_invalid 'CRL of /CN=root in users.pem is ignored'
check "it lifts no hold" rejected held
replace users.pem earlier.crt root.crt hold.crl fresh.crl
reload
same "a newer CRL does" 1 "$(as held 1 /kv/leaf)"
same "only that has a metric" "$(expiry crl -in fresh.crl -nextupdate)" "$(metric "$series"'{file="tls-client-ca",kind="crl"}')"
same "it is due after three quarters of its lifetime" "$(($(expiry crl -in fresh.crl -nextupdate) - 18 * 3600))" \
    "$(metric parley_tls_crl_due_timestamp_seconds)"
has_no_finding() { as alice 1 /doctor | jq -e 'all(.findings[]; .code | startswith("certificate") | not)' >/dev/null; }
check "neither the older CRL nor the older copy of the CA is reported" within 5 has_no_finding
issue n1 servers / '50 days' subjectAltName=critical,IP:10.9.9.9
reload
check "a certificate for another host is not used" within 5 finding 1 certificate_invalid 'not valid for 127.0.0.1'

mkdir short
cp people.crt short/ca.crt
cp people.key short/ca.key
check "parley certs warns of a CA that expires first" grep -q 'ca.crt expires within 5 days' <<<"$("$PARLEY_BIN" certs short --client erin 2>&1)"
same "and limits the certificate" "$(expiry x509 -in people.crt -enddate)" "$(expiry x509 -in short/erin.crt -enddate)"
