# shellcheck shell=bash
# A cluster with TLS and authentication. Sourced after lib.sh.
url() { echo "https://127.0.0.1:$((PORT + $1 - 1))"; }
export CURL_HOME=$WORK PARLEY_CA=$WORK/certs/ca.crt

start_secured() { # start_secured [FLAG...]: with TLS and a cluster key. Clients need no certificate
    local i
    "$PARLEY_BIN" certs "$WORK/certs" --node n1=127.0.0.1 --node n2=127.0.0.1 --node n3=127.0.0.1 >/dev/null
    (umask 077; openssl rand -hex 16 >"$WORK/cluster.key")
    echo "cacert = \"$PARLEY_CA\"" >>"$WORK/.curlrc"
    for i in $NODES; do
        start "$i" --tls-cert "$WORK/certs/n$i.crt" --tls-key "$WORK/certs/n$i.key" --tls-ca "$PARLEY_CA" \
            --cluster-key-file "$WORK/cluster.key" "$@"
    done
    wait_ready
}
admin() { "$PARLEY_BIN" "$@" --endpoints "$(endpoints)" --token-file "$WORK/root.token"; }
enable_authentication() {
    within 10 admin auth bootstrap
    admin auth enable >/dev/null
}
as_root() { command curl -q -fsS -m 10 --retry 3 --cacert "$PARLEY_CA" --oauth2-bearer "$(<"$WORK/root.token")" "$@" >/dev/null; }
grant() { # grant USER GRANT...: the user has exactly these permissions, on every node
    local grant actions list='' i urls=()
    for grant in "${@:2}"; do
        actions=${grant%%=*}
        list+=",{\"resource\":\"${grant#*=}\",\"actions\":[\"${actions//,/\",\"}\"]}"
    done
    as_root -X PUT "$(url 1)/auth/roles/$1" --json "{\"grants\":[${list#,}]}"
    if [ ! -e "$WORK/$1.token" ]; then
        admin user set "$1" --role "$1" >/dev/null
        admin token make --user "$1" >"$WORK/$1.token"
    fi
    # A linearizable read returns once the node has applied the change.
    for i in $NODES; do urls+=("$(url "$i")/kv?count"); done
    as_root "${urls[@]}"
}
act_as() { # act_as USER: for parley and for curl
    export PARLEY_AUTH_TOKEN
    PARLEY_AUTH_TOKEN=$(<"$WORK/$1.token")
    sed -i '/^header = /d' "$WORK/.curlrc"
    echo "header = \"Authorization: Bearer $PARLEY_AUTH_TOKEN\"" >>"$WORK/.curlrc"
}
