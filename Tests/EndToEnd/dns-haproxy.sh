#!/usr/bin/env bash
# HAProxy, configured as in the manual, follows a service through SRV records while instances and the leader fail.
# shellcheck source=dns-lib.sh
source "$(dirname "$0")/dns-lib.sh"
up() { start_dns "$1" --check-networks 127.0.0.1/32 --listen-consul "127.0.0.1:$((PORT + 9 + $1))"; }
for i in $NODES; do up "$i"; done
wait_ready
within 30 quietly service register probe --address 127.0.0.1

launch() { # launch NUMBER: a web server that responds with its number
    local port=$((PORT + $1))
    mkdir "$WORK/$1"
    echo "$1" | tee "$WORK/$1/index.html" >"$WORK/$1/health"
    "$PARLEY_BIN" service register web --id "$1" --address 127.0.0.1 --port $port --ttl 6s \
        --http "http://127.0.0.1:$port/health" --interval 100ms \
        -- python3 -m http.server --bind 127.0.0.1 --directory "$WORK/$1" $port </dev/null >"$WORK/$1.log" 2>&1 &
    PID[$1]=$!
}
# Each view prints the numbers of its instances.
numbers() { sort -u | paste -sd' '; }
proxy_view() { curl -s -m 5 "$(url 10)/?[1-12]" | numbers; }
dns_view() { ask "$1" +short web.service.parley SRV | awk -v base="$PORT" '{ print $3 - base }' | numbers; }
http_view() { get "$(url "$1")/services/web?passing" | jq -r '.instances[].id' | numbers; }
nodes_show() {
    local i
    for i in $NODES; do
        [ -n "${PID[$i]:-}" ] || continue
        prints "$1" dns_view "$i" && prints "$1" http_view "$i" || return 1
    done
}
expect() {
    becomes "HAProxy: $1" "$2" proxy_view
    check "all nodes agree" within 30 nodes_show "$2"
}

cat >"$WORK/haproxy.cfg" <<EOF
defaults
    mode http
    timeout connect 5s
    timeout client 5s
    timeout server 5s
frontend web
    bind 127.0.0.1:$((PORT + 9))
    default_backend web
EOF
awk '/^```/ { on = /haproxy/; next } on' "$(dirname "$0")/../../Sources/Manual/DNS.md" |
    sed "s/:8600/:$(dns_port 1)/; s/:8601/:$(dns_port 2)/; s/:8602/:$(dns_port 3)/" >>"$WORK/haproxy.cfg"
PATH=$PATH:/usr/sbin haproxy -db -f "$WORK/haproxy.cfg" >"$WORK/haproxy.log" 2>&1 &
PID[10]=$!

launch 6
launch 7
expect "instances come" "6 7"

# Counts the instances in the three views of all nodes. Starting a process for each would dominate the measured time.
count_entries() {
    local name=(web.service.parley SRV)
    {
        dig -r @127.0.0.1 +short "${name[@]}" -p $((PORT + 3)) "${name[@]}" -p $((PORT + 4)) "${name[@]}" -p $((PORT + 5)) &
        get "http://127.0.0.1:[$PORT-$((PORT + 2))]/services/web?passing" \
            "http://127.0.0.1:[$((PORT + 10))-$((PORT + 12))]/v1/health/service/web?passing"
    } | grep -oE 'addr.parley|"port":|"Port":' | wc -l
}
same "HTTP, DNS and Consul's API have both instances on all nodes" 18 "$(count_entries)"
# The server keeps running, so only DNS can take it out of HAProxy.
started=$(date +%s%3N)
rm "$WORK/6/health"
within 30 prints 9 count_entries
elapsed=$(($(date +%s%3N) - started))
check "a failed instance leaves the views of all nodes within a second ($elapsed ms)" test "$elapsed" -lt 1000
expect "an instance fails" 7
touch "$WORK/6/health"
expect "it recovers" "6 7"

old=$(leader)
end KILL "$old"
last=$((SECONDS + 10))
while ((SECONDS < last)); do proxy_view && dns_view $((old % 3 + 1)) && sleep 0.1; done >"$WORK/views"
same "no request or lookup fails while the leader is replaced" "6 7" "$(sort -u "$WORK/views")"
launch 8
expect "an instance comes after the leader was killed" "6 7 8"
end TERM 6
expect "one goes" "7 8"
up "$old"
wait_ready
end KILL 7
end KILL "$(leader)"
expect "one crashes together with the leader" 8
end TERM 8
