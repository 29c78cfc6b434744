# shellcheck shell=bash
# Nodes that serve the Consul API. Sourced after lib.sh.
export no_proxy='*'
consul_address() { echo "127.0.0.1:$((PORT + 29 + $1))"; }
consul_url() { echo "${CONSUL_SCHEME:-http}://$(consul_address "$1")"; }
start_consul() { start "$1" --listen-consul "$(consul_address "$1")" "${@:2}"; }
# start_consul_proxy NUMBER SOURCE: the manual's nginx, at the Consul address of node NUMBER. It connects from the address SOURCE.
start_consul_proxy() {
    cat >"$WORK/nginx.conf" <<END
daemon off; master_process off; pid $WORK/nginx.pid; events {}
http {
    access_log off;
    upstream parley { server $(consul_address 1); server $(consul_address 2); server $(consul_address 3); }
    server {
        listen $(consul_address "$1");
        location / {
            proxy_pass http://parley;
            proxy_set_header X-Forwarded-For \$remote_addr;
            proxy_set_header Host \$http_host;
            proxy_read_timeout 11m;
            proxy_bind $2;
        }
    }
}
END
    nginx -e "$WORK/nginx.log" -c "$WORK/nginx.conf" &
    # shellcheck disable=SC2034 # lib.sh ends these processes
    PID["proxy"]=$!
    within 20 prints 200 v1_status "$1" catalog/nodes 2>/dev/null
}
# v1 NODE PATH [CURL ARGUMENT...]: prints the response's body, whatever its status. TOKEN is the caller's token.
v1() { curl -sS -m 60 -H "X-Consul-Token: ${TOKEN:-}" "$(consul_url "$1")/v1/$2" "${@:3}"; }
v1_put() { v1 "$1" "$2" -X PUT --data-binary "${3:-}" "${@:4}"; }
v1_status() { v1 "$@" -o /dev/null -w '%{http_code}'; }
v1_index() { v1 "$@" -o /dev/null -w '%header{x-consul-index}'; }
prints() { [ "$("${@:2}")" = "$1" ]; }
# has_blocked NODE COUNT
has_blocked() {
    get -H "Authorization: Bearer ${PARLEY_AUTH_TOKEN:-}" "$(url "$1")/metrics" | grep -x "parley_consul_blocking_queries $2" >/dev/null
}
# block NODE PATH: starts a blocking query, whose path has a parameter. `unblocked` then prints its body and status.
block() {
    local index
    index=$(v1_index "$1" "$2")
    : >"$WORK/blocked"
    v1 "$1" "$2&index=$index&wait=50s" -w ' %{http_code}\n' >>"$WORK/blocked" &
    within 20 has_blocked "$1" 1
}
unblocked() { within 40 grep -E ' [0-9]{3}$' "$WORK/blocked"; }
