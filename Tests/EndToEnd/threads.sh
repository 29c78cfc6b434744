#!/usr/bin/env bash
# `--threads`: its default follows the CPUs, clients and shards are spread over the I/O threads, and each API behaves as with one thread.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
unset PARLEY_THREADS
NODES=1
io_tasks() { grep -ls '^io ' "/proc/${PID[1]}"/task/*/comm | xargs -r dirname || true; }
start_error() { timeout 10 "$PARLEY_BIN" serve --name n1 --listen "127.0.0.1:$PORT" --data-dir "$WORK/n1" "$@" 2>&1 || true; }

check "a count of 0 is rejected" grep -q 'it must be from 1 to 64' <<<"$(start_error --threads 0)"
check "so is a word" grep -q PARLEY_THREADS <<<"$(PARLEY_THREADS=many start_error)"

first_cpu=$(awk -F'[\t,-]' '/^Cpus_allowed_list/ { print $2 }' /proc/self/status)
taskset -c "$first_cpu" "$PARLEY_BIN" serve --name n1 --listen "127.0.0.1:$PORT" --data-dir "$WORK/n1" --cluster "$(cluster)" \
    2>"$WORK/n1.log" &
PID[1]=$!
wait_ready
same "a node on one core has no I/O thread" "0 threads" "$(io_tasks | wc -l) threads"
end TERM 1

prlimit --nofile=256 "$PARLEY_BIN" serve --name n1 --listen "127.0.0.1:$PORT" --data-dir "$WORK/n1" --cluster "$(cluster)" --threads 64 \
    2>"$WORK/n1.log" &
PID[1]=$!
wait_ready
same "few descriptors allow only a few threads" 4 "$(io_tasks | wc -l)"
check "and the log says so" within 5 grep -q 'using --threads 5, not 64' "$WORK/n1.log"
end TERM 1

start 1 --threads 4
wait_ready
"$PARLEY_BIN" bench get --endpoints "$(url 1)" --connections 30 --keys 100 --duration 1s >/dev/null
busy_io_threads() { io_tasks | while read -r task; do awk '$1 > 10e6' "$task/schedstat"; done | wc -l; }
same "each of three I/O threads has served clients" 3 "$(busy_io_threads)"
"$PARLEY_BIN" ns create orders --shards 3 --replicas 1 --endpoints "$(url 1)" >/dev/null
"$PARLEY_BIN" bench put --endpoints "$(url 1)/ns/orders" --connections 30 --keys 100 --duration 1s >/dev/null
check "a report loads its keys into the shards" \
    "$PARLEY_BIN" bench report stale --endpoints "$(url 1)/ns/orders" --keys 100 --duration 100ms --rounds 1 --output "$WORK/report"
check "top shows a client of three event loops once" \
    json_holds '[.items[] | select(.namespace == "orders" and .requests_per_s > 0)] | length == 1' <<<"$(get "$(url 1)/top")"
check "a half-closed watch gets its head from another event loop" python3 - "$PORT" <<'PYTHON'
import socket, sys
for _ in range(100):
    with socket.create_connection(("127.0.0.1", int(sys.argv[1])), timeout=10) as connection:
        connection.sendall(b"GET /ns/orders.0/watch?prefix=none&snapshot HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n")
        connection.shutdown(socket.SHUT_WR)
        assert connection.recv(4096).startswith(b"HTTP/1.1 200")
PYTHON
PARLEY_AUTH_TOKEN=$(get -X POST "$(url 1)/auth/bootstrap" | jq -r .token) \
    "$PARLEY_BIN" limit set '*' --connections 1 --endpoints "$(url 1)" >/dev/null
reconnect() {
    python3 - "$PORT" "$@" <<'PYTHON'
import collections, http.client, sys
statuses = collections.Counter()
def request(prefix):
    connection = http.client.HTTPConnection("127.0.0.1", int(sys.argv[1]), timeout=10)
    connection.request("GET", prefix + "/kv?limit=1&consistency=stale")
    response = connection.getresponse()
    response.read()
    statuses[response.status] += 1
    return connection
for _ in range(300):
    request(sys.argv[2]).close()
both = [request(prefix) for prefix in sys.argv[2:]]
print(dict(statuses))
PYTHON
}
same "an open connection counts against the next, and a closed one does not" '{200: 301, 429: 1}' "$(reconnect '' '')"
same "also if other event loops serve them" '{200: 301, 429: 2}' "$(reconnect /ns/orders.0 /ns/orders.1 '')"
end TERM 1
same "the node stops cleanly" 0 "$STATUS"

export PARLEY_BIN PORT PARLEY_THREADS=4
check "I/O threads give the same responses and audit records" python3 -B "$(dirname "$0")/overload/thread_parity.py"
