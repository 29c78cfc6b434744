#!/usr/bin/env bash
# Clients write more than fits into each node's cgroup of 384 MiB. Writes must be refused before the kernel kills a
# node.
# shellcheck source=../lib.sh
source "$(dirname "$0")/../lib.sh"
group=/sys/fs/cgroup/memory/parley-e2e-$$ limit=memory.limit_in_bytes
[ -d /sys/fs/cgroup/memory ] || group=/sys/fs/cgroup/parley-e2e-$$ limit=memory.max
remove_groups() {
    local code=$? i
    end_all
    for i in $NODES; do [ ! -d "$group-$i" ] || within 5 rmdir "$group-$i"; done
    finish "$code"
}
trap remove_groups EXIT
for i in $NODES; do
    if ! { mkdir "$group-$i" && echo $((384 << 20)) >"$group-$i/$limit"; } 2>/dev/null; then
        skip "needs root and control groups"
        exit 0
    fi
done
for i in $NODES; do
    (
        echo "$BASHPID" >"$group-$i/cgroup.procs"
        exec "$PARLEY_BIN" serve --name "n$i" --listen "127.0.0.1:$((PORT + i - 1))" --data-dir "$WORK/n$i" --cluster "$(cluster)"
    ) </dev/null >>"$WORK/n$i.log" 2>&1 &
    PID[$i]=$!
done
wait_ready
check "six clients write 100 kB values until they are refused" python3 - "$PORT" <<'PYTHON'
import collections, http.client, itertools, sys, time
from concurrent.futures import ThreadPoolExecutor
outcomes = collections.Counter()
last_success = time.monotonic()
deadline = last_success + 75

def write(client):
    global last_success
    connection = http.client.HTTPConnection("127.0.0.1", int(sys.argv[1]) + client % 3, timeout=5)
    for n in itertools.count():
        if time.monotonic() > min(deadline, last_success + 15):
            return
        try:
            connection.request("PUT", f"/kv/f{client}/{n}", b"x" * 100000)
            response = connection.getresponse()
            response.read()
            outcomes[response.status] += 1
            if response.status < 300:
                last_success = time.monotonic()
        except (OSError, http.client.HTTPException) as error:
            outcomes[type(error).__name__] += 1
            connection.close()
            time.sleep(0.1)

with ThreadPoolExecutor(6) as pool:
    list(pool.map(write, range(6)))
print(dict(outcomes))
sys.exit(not (outcomes[201] and outcomes[507]))
PYTHON
for i in $NODES; do same "n$i is alive" 200 "$(status "$(url "$i")/livez")"; done
