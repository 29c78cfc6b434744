#!/usr/bin/env bash
# A cluster whose nodes reach each other only through nginx or HAProxy, with their defaults. nginx then passes no upgrade,
# closes each connection, and limits a body to 1 MiB. Neither passes datagrams.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
PATH=$PATH:/usr/sbin
proxy_port() { echo $((PORT + 10 + $1)); }
cluster() { local i list=; for i in $NODES; do list="$list,n$i=http://127.0.0.1:$(proxy_port "$i")"; done; echo "${list#,}"; }

# Only the paths differ from the defaults, and one process serves all connections.
start_nginx() {
    local i kind
    {
        echo "daemon off; master_process off; pid $WORK/nginx.pid; events {} http { access_log off;"
        for kind in client_body proxy fastcgi uwsgi scgi; do echo "${kind}_temp_path $WORK/nginx-$kind;"; done
        for i in $NODES 4; do
            echo "server { listen 127.0.0.1:$(proxy_port "$i"); location / { proxy_pass $(url "$i"); } }"
        done
        echo "}"
    } >"$WORK/nginx.conf"
    nginx -e stderr -c "$WORK/nginx.conf" </dev/null >>"$WORK/proxy.log" 2>&1 &
    PID[99]=$!
}
# The defaults section is that of Debian's package.
start_haproxy() {
    local i
    {
        printf '%s\n' defaults "mode http" "timeout connect 5000" "timeout client 50000" "timeout server 50000"
        for i in $NODES 4; do
            printf '%s\n' "listen n$i" "bind 127.0.0.1:$(proxy_port "$i")" "server n$i 127.0.0.1:$((PORT + i - 1))"
        done
    } >"$WORK/haproxy.cfg"
    haproxy -db -f "$WORK/haproxy.cfg" </dev/null >>"$WORK/proxy.log" 2>&1 &
    PID[99]=$!
}
start_host() {
    "$PARLEY_BIN" serve --name n4 --listen "127.0.0.1:$((PORT + 3))" --data-dir "$WORK/n4" --as host \
        --advertise "http://127.0.0.1:$(proxy_port 4)" --join "http://127.0.0.1:$(proxy_port 1)" </dev/null >>"$WORK/n4.log" 2>&1 &
    PID[4]=$!
}
is_ready() { [ "$(status "$(url "$1")/readyz")" = 200 ]; }
put() { get -o /dev/null -X PUT "$(url "$1")$2" --data-binary "$3"; } # put NODE PATH DATA
terms() { get "$(url 1)/leader" "$(url 1)/ns/a/leader" | jq -sc 'map(.term)'; }
has_value() { get "$(url "$1")$2" | cmp -s - "$WORK/value"; }
has_newest_level() { get "$(url 1)/cluster" | jq -e '.level >= 6' >/dev/null; }
kill_leader_of() { # kill_leader_of PATH
    local name
    sleep 2
    name=$(get "$(url 4)$1/leader" | jq -r .name) || return 0
    say "kill $name"
    end KILL "${name#n}"
    sleep 2
    start "${name#n}" --snapshot-log-size 1MiB
    within 60 is_ready "${name#n}"
}
check_during_kills() { # check_during_kills PATH ENDPOINTS
    local checker code=0
    "$PARLEY_BIN" check --json --duration 60s --clients 8 --exclusive --endpoints "$2" --out "$WORK/history.jsonl" \
        >"$WORK/verdict" 2>"$WORK/check.log" </dev/null &
    checker=$!
    for _ in 1 2 3; do kill_leader_of "$1"; done
    kill -TERM "$checker" 2>/dev/null || true
    wait "$checker" || code=$?
    same "$proxy: parley check of '$1' finds no violation: $(jq -c '{operations, answered, unknown}' "$WORK/verdict")" 0 "$code"
    check "$proxy: most of its operations were answered" json_holds '.answered > 300 and .answered * 2 > .operations' "$WORK/verdict"
}

head -c $((1 << 20)) /dev/urandom >"$WORK/value"
for proxy in ${PROXIES:-nginx haproxy}; do
    rm -rf "$WORK"/n?
    "start_$proxy"
    start_all --snapshot-log-size 1MiB
    wait_ready
    check "$proxy: the cluster agrees on its format level" within 20 has_newest_level
    start_host
    check "$proxy: a host joins" within 60 is_ready 4
    get -o /dev/null -X PUT "$(url 1)/ns/a" --json '{"nodes":["n1","n2","n3"]}'
    check "$proxy: it relays a write" within 30 put 4 /ns/a/kv/key value

    # Longer than the timeouts of both proxies. The namespace becomes quiescent.
    sleep 5
    before=$(terms)
    sleep "${IDLE_SECONDS:-70}"
    same "$proxy: an idle cluster keeps its terms" "$before" "$(terms)"

    follower=$(($(leader) % 3 + 1))
    for path in /kv/large /ns/a/kv/large; do
        check "$proxy: a value of 1 MiB is written to $path through the host" put 4 "$path" "@$WORK/value"
        check "$proxy: and read" has_value 4 "$path"
    done
    end KILL "$follower"
    for n in $(seq 12); do put 4 "/kv/large$n" "@$WORK/value"; done
    rm -rf "$WORK/n$follower"
    start "$follower" --snapshot-log-size 1MiB
    check "$proxy: a voter with a new disk catches up" within 60 is_ready "$follower"
    check "$proxy: and has the large values" has_value "$follower" "/kv/large12?consistency=stale"

    check_during_kills "" "$(endpoints),$(url 4)"
    check_during_kills /ns/a "$(url 4)/ns/a"
    end_all
done
