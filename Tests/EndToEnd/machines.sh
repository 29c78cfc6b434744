# Sourced in place of lib.sh: nodes 1 and 2 and the clients are on one machine, node 3 is on another one, with a cable between
# them that can be pulled and made thin. Needs root for networks of its own; says so and ends the script otherwise.
if [ -z "${INSIDE:-}" ]; then
    if [ "$(id -u)" = 0 ] && command -v cc ip tc nsenter >/dev/null && unshare -n -m true 2>/dev/null; then
        INSIDE=1 exec unshare -n -m bash "$0"
    fi
    . "$(dirname "${BASH_SOURCE[0]}")/checks.sh"
    skip "needs root, iproute2 and a C compiler"
    exit 0
fi
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
THERE_IS=10.77.0.3 # The other machine, or its name.
address() { if [ "$1" = 3 ]; then echo "$THERE_IS"; else echo 10.77.0.1; fi; }
url() { echo "http://$(address "$1"):$((PORT + $1 - 1))"; }

unshare -n sleep infinity &
PID[machine]=$!
there() { nsenter -n -t "${PID[machine]}" "$@"; }
is_apart() { [ "$(readlink "/proc/${PID[machine]}/ns/net")" != "$(readlink /proc/self/ns/net)" ]; }
within 5 is_apart
ip link set lo up
there ip link set lo up
ip link add switch type bridge
ip link add cable type veth peer name eth0 netns "${PID[machine]}"
ip address add 10.77.0.1/24 dev switch
there ip address add 10.77.0.3/24 dev eth0
ip link set switch up; ip link set cable up
there ip link set eth0 up

plug() { ip link set cable master switch; }
unplug() { ip link set cable nomaster; }
plug
thin() { # thin RATE: so much each way, as in 1mbit
    tc qdisc add dev cable root tbf rate "$1" burst 5kb latency 300ms
    there tc qdisc add dev eth0 root tbf rate "$1" burst 5kb latency 300ms
}
widen() { tc qdisc delete dev cable root; there tc qdisc delete dev eth0 root; }

THERE=(env) # What node 3 is started with.
start() { # start NODE
    local on=()
    [ "$1" != 3 ] || on=(nsenter -n -t "${PID[machine]}" "${THERE[@]}")
    "${on[@]}" "$PARLEY_BIN" serve --name "n$1" --listen "$(address "$1"):$((PORT + $1 - 1))" \
        --data-dir "$WORK/n$1" --cluster "$(cluster)" --allow-insecure </dev/null >>"$WORK/n$1.log" 2>&1 &
    PID[$1]=$!
}
leads() { # leads NODE: whether it does, which it is asked to
    [ "$(leader)" = "$1" ] || { get -X POST "$(url 1)/leader/transfer?to=n$1" >/dev/null || true; [ "$(leader)" = "$1" ]; }
}
