#!/usr/bin/env bash
# The etcd API with TLS and authentication: an import, a restore, a node that joins later, a removed port and an export.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/etcd-lib.sh
. "$(dirname "$0")/etcd-lib.sh"
certs=$WORK/certs ETCD_SCHEME=https
url() { echo "https://127.0.0.1:$((PORT + $1 - 1))"; }
"$PARLEY_BIN" certs "$certs" --node n1=127.0.0.1 --node n2=127.0.0.1 --node n3=127.0.0.1 --node n4=127.0.0.1 >/dev/null
printf 'cacert = "%s"\n' "$certs/ca.crt" >"$WORK/.curlrc"
export CURL_HOME=$WORK PARLEY_CA=$certs/ca.crt ETCDCTL_CACERT=$certs/ca.crt
parley() { "$PARLEY_BIN" "$@" --endpoints "$(url 1)"; }
up() { start "$1" --tls-cert "$certs/n$1.crt" --tls-key "$certs/n$1.key" --tls-ca "$certs/ca.crt" "${@:2}"; }
up_with_ports() { up "$1" --listen-etcd "$(etcd_address "$1")" --listen-etcd "k8s=$(etcd_address $((10 + $1)))" "${@:2}"; }
native() { get -H "Authorization: Bearer $PARLEY_AUTH_TOKEN" "$(url 1)$1"; }
has_ports() { [ "$(native "${2:-}/cluster" | jq '[.members[].etcd_url // empty] | length')" = "$1" ]; }
old() { AT=$(etcd_url 20) ctl "$@"; }
migrate() { printf 'secret\r\n' | parley "$1" "$2" "$(etcd_url 20)" --etcd-ca "$certs/ca.crt" --etcd-user root "${@:3}"; }

start_real_etcd 20 --cert-file "$certs/n1.crt" --key-file "$certs/n1.key"
lease=$(old lease grant 600 | cut -d ' ' -f 2)
{
    old put app/k v --lease "$lease" && old put other v
    old role add app && old role grant-permission app readwrite app/ --prefix
    old user add alice:pw && old user grant-role alice app && old user add root:secret && old auth enable
} >/dev/null 2>&1
for i in $NODES; do up_with_ports "$i"; done
wait_ready
is_reported() { get "$(url 1)/doctor" | jq -e 'any(.findings[]; .code == "port_unavailable")' >/dev/null; }
check "the doctor reports a port without its namespace" within 20 is_reported
parley ns create k8s >/dev/null
PARLEY_AUTH_TOKEN=$(parley auth bootstrap)
export PARLEY_AUTH_TOKEN
{ parley auth enable && parley role set writer --allow read,write=kv --allow read=cluster --deny 'read=queues' && parley user set bob --role writer; } >/dev/null
within 30 has_ports 3
within 30 has_ports 3 /ns/k8s

check "an import needs etcd's user" fails_with --etcd-user parley import --from-etcd "$(etcd_url 20)" --etcd-ca "$certs/ca.crt"
as_bob() { PARLEY_AUTH_TOKEN=$(parley token create --user bob) "$@"; }
check "and more than permissions on keys" as_bob fails_with "Parley: etcdserver: permission denied" migrate import --from-etcd
check "an administrator can import" migrate import --from-etcd
check "a namespace takes no users" fails_with "cannot copy users and roles" migrate import --from-etcd --ns k8s
check "the port of another namespace is refused" \
    fails_with "another cluster or namespace" migrate import --from-etcd --ns k8s --replace --via "$(etcd_url 1)"
same "the namespace has the keys" v "$(parley get --ns k8s other)"
{ parley role set owner --allow 'admin=k8s/*' && parley user set dora --role owner; } >/dev/null
PARLEY_AUTH_TOKEN=$(parley token create --user dora) check "a namespace's administrator can import into it" \
    migrate import --from-etcd --ns k8s --replace --without-users
{ parley user remove dora && parley role remove owner; } >/dev/null
check "the old password does not work" fails_with "authentication failed" ctl --user alice:pw get app/k
get -H "Authorization: $PARLEY_AUTH_TOKEN" "$(etcd_url 1)/v3/auth/user/changepw" -d '{"name":"alice","password":"new"}' >/dev/null
alice() { ctl --user alice:new "$@"; }
check "a user can renew its imported lease" alice lease keep-alive --once "$lease"
before=$(alice get app/k -w json)

parley backup "$WORK/all.parley" >/dev/null
for i in $NODES; do
    end KILL "$i"
    rm -r "$WORK/n$i"
    "$PARLEY_BIN" restore "$WORK/all.parley" --name "n$i" --data-dir "$WORK/n$i" --cluster "$(cluster)" --cluster-name second >/dev/null
done
for i in $NODES; do up_with_ports "$i" --cluster-name second; done
wait_ready
up_with_ports 4 --join "$(url 1)" --cluster-name second
check "a node that joins the restored cluster lists its port" within 60 has_ports 4
after=$(AT=$(etcd_url 4) alice get app/k -w json)
check "it serves the imported key unchanged" equals "$(jq -c .kvs <<<"$before")" "$(jq -c .kvs <<<"$after")"
check "at a higher revision" test "$(jq .header.revision <<<"$after")" -gt "$(jq .header.revision <<<"$before")"
AT=$(etcd_url 4) check "and enforces the imported role" fails_with "permission denied" alice get other

parley ns set k8s --nodes n1,n2,n3 >/dev/null
within 30 has_ports 3 /ns/k8s
end TERM 2
up 2 --cluster-name second
check "a removed port leaves the member list" within 30 has_ports 3
check "also that of a namespace" within 30 has_ports 2 /ns/k8s

parley put later v >/dev/null
check "an export omits a role with denials" fails_with "role writer: Parley: it has denials" migrate export --to-etcd --replace
same "and its users" "alice root" "$(old --user root:secret user list | xargs)"
same "but copies the keys" "app/k later other" "$(old --user root:secret get '' --from-key --keys-only | xargs)"

root() { old --user root:secret "$@"; }
parley role set viewer --allow 'read,watch=*' >/dev/null
check "an export without users succeeds" migrate export --to-etcd --replace --without-users
check "a repeated export reports the same role" fails_with "role writer" migrate export --to-etcd --replace
same "a grant on all resources covers all keys in etcd" '[{"key":"AA==","range_end":"AA=="}]' "$(root role get viewer -w json | jq -c .perm)"
{ root user add carol:pw && root user grant-role carol viewer; } >/dev/null
"$PARLEY_BIN" import --from-etcd "$(etcd_url 20)" --etcd-ca "$certs/ca.crt" --etcd-user root --endpoints "$(url 1)" --replace --follow \
    <<<secret >"$WORK/follow.log" 2>&1 &
PID[follow]=$!
within 60 grep -qs following "$WORK/follow.log"
root user delete alice >/dev/null
end TERM follow
check "a role that may do more in Parley is given to no user" grep -q "user carol: .* role viewer was not copied" "$WORK/follow.log"
check "a user that is deleted during the copy is reported" grep -q "user alice was deleted" "$WORK/follow.log"

# Writing these leases one by one takes longer than the first one lasts.
"$PARLEY_BIN" lease hold --ttl 2s --put short=1 --endpoints "$(url 1)" >/dev/null &
PID[hold]=$!
within 20 parley get short >/dev/null 2>&1
get -m 120 -H "Authorization: Bearer $PARLEY_AUTH_TOKEN" -X PUT "$(url 1)/kv/leased/[1-3000]?ttl=1h" -d v >/dev/null
same "a short lease outlasts a long cut-over" 3004 "$(migrate export --to-etcd --replace --without-users --json | jq .keys)"
