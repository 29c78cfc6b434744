#!/usr/bin/env bash
# A client that gives up on `acquire?hold` before the response leaves no lock behind.
# shellcheck source=lib.sh
. "$(dirname "$0")/lib.sh"
start_all --election-timeout 3s
wait_ready
"$PARLEY_BIN" ns create far --nodes n1 --endpoints "$(endpoints)" --timeout 20s >/dev/null

give_up() { # give_up NODE PATH: ten clients send a request while n1 is paused, and close their connections
    python3 - "$((PORT + $1 - 1))" "$2" "${PID[1]}" <<'END'
import http.client, os, signal, sys, time
port, path, node = int(sys.argv[1]), sys.argv[2], int(sys.argv[3])
clients = [http.client.HTTPConnection("127.0.0.1", port, timeout=20) for _ in range(10)]
for client in clients:
    client.request("GET", f"{path}/locks")
    client.getresponse().read()
os.kill(node, signal.SIGSTOP)
time.sleep(0.1)
for number, client in enumerate(clients):
    client.request("POST", f"{path}/locks/{port}-{number}/acquire?ttl=10m&hold")
time.sleep(0.1)
for client in clients:
    client.close()
time.sleep(0.2)
os.kill(node, signal.SIGCONT)
time.sleep(1)
END
}
has_no_locks() { get "$(url 1)$1/locks" | json_holds '.items == []'; }

give_up 1 ""
check "the root keeps no lock" within 10 has_no_locks ""
give_up 1 /ns/far
check "nor does a namespace" within 10 has_no_locks /ns/far
give_up 2 /ns/far
check "nor through a relay" within 10 has_no_locks /ns/far

curl -sN -m 3 -X POST "$(url 1)/ns/far/locks/kept/acquire?ttl=10m&owner=told&hold" >"$WORK/grant" || true
same "a client that was told keeps its lock" "$(head -1 "$WORK/grant" | jq -r .token)" \
    "$(get "$(url 1)/ns/far/locks/kept" | jq -er .holder.token)"
