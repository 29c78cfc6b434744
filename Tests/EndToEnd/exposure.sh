#!/usr/bin/env bash
# A node without authentication serves only its own machine and its own names, on every port, unless it has --allow-insecure.
# shellcheck source=stranger-lib.sh
source "$(dirname "$0")/stranger-lib.sh"
cd "$WORK" || exit
P=http://192.0.2.1:7071
serve=("$PARLEY_BIN" serve --name n1 --data-dir n1)
ports=(--cluster "n1=$P" --listen :7071 --listen-etcd :2379 --listen-consul :8500 --listen-dns :8600 --dns-publish web)
up() { run_on 1 "${serve[@]}" "${ports[@]}" "$@" && within 60 responds 200 1 $P/readyz; }
refuses() { says "$1" on 1 timeout 20 "${serve[@]}" "${@:2}"; }
parley() { on 1 "$PARLEY_BIN" "$@"; }
other_apis() { # other_apis MACHINE [CURL_ARGUMENT...]: the statuses of an etcd read and a Consul read
    echo "$(code_on "$@" 192.0.2.1:2379/v3/kv/range -d '{"key":"YQ=="}') $(code_on "$@" 192.0.2.1:8500/v1/kv/a)"
}
dns_answers() {
    on $STRANGER python3 -c '
import socket
client = socket.socket(type=socket.SOCK_DGRAM)
client.settimeout(10)
client.sendto(b"id\1\0\0\1\0\0\0\0\0\0\3web\7service\6parley\0\0\1\0\1", ("192.0.2.1", 8600))
print(client.recv(512)[7])'
}
checksum() { find n1 -type f -print0 | sort -z | xargs -0 sha256sum | sha256sum; }

for option in listen listen-etcd listen-consul listen-dns; do
    check "--$option beyond loopback starts no open cluster" refuses "secret-file.*allow-insecure" "--$option" 192.0.2.1:7000
done
"$PARLEY_BIN" certs certs --node n1=192.0.2.1 >/dev/null
check "nor does TLS alone" refuses allow-insecure --listen :7071 --tls-cert certs/n1.crt --tls-key certs/n1.key
echo >empty
for option in secret-file root-password-file cluster-key-file backup-recipients-file check-ca; do
    check "an empty --$option stops the start" exits_with 2 timeout 20 "${serve[@]}" "--$option" empty
done
check "so does an issuer's empty token" refuses "is empty" --issuer-token-file https://issuer.test=empty
PARLEY_TLS_CLIENT_CA='' check "an empty variable" refuses "PARLEY_TLS_CLIENT_CA is empty"
PARLEY_SECRET_FLIE=secret check "and a misspelt one" refuses "did you mean PARLEY_SECRET_FILE"
PARLEY_SECRET=text check "and one without its suffix" refuses "did you mean PARLEY_SECRET_FILE"

up --allow-insecure
parley put a 1 >/dev/null
parley service register web --address 192.0.2.7 >/dev/null
same "with the option, every port serves strangers" "200 200 200 1" \
    "$(code_on $STRANGER $P/kv/a) $(other_apis $STRANGER) $(dns_answers)"
check "the doctor reports that" says "warning: n1 has --allow-insecure" parley doctor
page=(-H 'Host: page.test:7071')
same "no port serves a foreign name" "421 421 403 421 421" "$(code_on 1 "${page[@]}" $P/kv/a) \
$(code_on 1 "${page[@]}" -X POST $P/auth/bootstrap) $(code_on 1 "${page[@]}" $P/peer/cluster) $(other_apis 1 "${page[@]}")"
same "but its own" "200 200" "$(code_on 1 -H 'Host: localhost' $P/kv/a) $(code_on 1 -H 'Host: n1:7071' $P/kv/a)"
same "and a label that no browser sends" "200 421 421" \
    "$(for host in x x:7071 page.test; do code_on 1 -H "Host: $host" $P/kv/a; echo; done | xargs)"
parley backup open.parley >/dev/null
end TERM 1
before=$(checksum)
check "without it, open data names the upgrade step" refuses "add --allow-insecure" "${ports[@]}"
same "and stays unchanged" "$before" "$(checksum)"
"$PARLEY_BIN" restore open.parley --name n1 --data-dir restored --listen :7071 >/dev/null 2>&1
check "so does a restored open backup" refuses "add --allow-insecure" --listen :7071 --data-dir restored

up --allow-insecure
PARLEY_AUTH_TOKEN=$(parley auth bootstrap)
export PARLEY_AUTH_TOKEN
root=(-H "Authorization: Bearer $PARLEY_AUTH_TOKEN")
parley auth enable >/dev/null
same "the option does not bypass authentication" probe "$(stranger_can 192.0.2.1:7071)"
end KILL 1
check "data with authentication needs no option" up
same "a user on another machine is served, under any name" 200 "$(code_on $STRANGER "${root[@]}" "${page[@]}" $P/kv/a)"

join=("$PARLEY_BIN" serve --name n2 --data-dir n2 --listen 192.0.2.2:7071 --join "$P" --as learner)
run_on 2 "${join[@]}"
check "a node joins with its usual command" within 60 responds 200 $STRANGER "${root[@]}" 192.0.2.2:7071/kv/a
end KILL 2
rm -r n2
signal STOP 1
run_on 2 env -u PARLEY_AUTH_TOKEN "${join[@]}"
within 60 responds 200 2 192.0.2.2:7071/livez
same "after the loss of its disk, it serves strangers nothing" probe "$(stranger_can 192.0.2.2:7071)"
signal CONT 1
check "and rejoins" within 60 responds 200 $STRANGER "${root[@]}" 192.0.2.2:7071/kv/a

run_on $STRANGER curl -sN "${root[@]}" "$P/watch?prefix=a"
within 20 grep -qs position "n$STRANGER.log"
same "authentication is disabled from another machine" 200 "$(code_on $STRANGER "${root[@]}" -X PUT "$P/auth?enabled=false")"
check "that ends its watch" within 20 grep -q local_only "n$STRANGER.log"
same "strangers get only the probes" probe "$(stranger_can 192.0.2.1:7071)"
same "also with an invented token" 403 "$(code_on $STRANGER -H 'Authorization: Bearer parley-a-b' $P/peer/cluster)"
same "and nothing from the other ports" "401 403 0" "$(other_apis $STRANGER) $(dns_answers)"
same "the node's own machine is served" "201 200 200" "$(code_on 1 -X PUT $P/kv/b -d 1) $(other_apis 1)"
check "and its peer still replicates" within 30 responds 200 2 192.0.2.2:7071/kv/b
check "the doctor says why" says "n1 serves only its own machine" parley doctor
end TERM 1
check "the next start is refused" refuses "add --allow-insecure" "${ports[@]}"
echo correct-horse >password
check "unless it enables authentication" up --root-password-file password
same "which keeps strangers out" probe "$(stranger_can 192.0.2.1:7071)"
