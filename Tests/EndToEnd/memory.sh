#!/usr/bin/env bash
# Idempotency records and results stay within a budget that follows the smallest memory limit, evicted records give honest
# responses, and a full cluster recovers by finishing its work.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
metric() { get "$(url "$1")/metrics" | awk -v name="$2" '$1 == name {printf "%d", $2}'; }
uses() { metric "$1" "parley_memory_category_bytes{category=\"$2\"}"; }
has_budget() { [ "$(metric "$1" 'parley_memory_budget_bytes{category="finished_tasks"}')" = $(($2 << 16)) ]; } # NODE LIMIT_MIB
peak() { awk '/VmHWM/ { most = $2 } /RssFile/ { print int((most - $2) / 1024) }' "/proc/${PID[$1]}/status"; }
keyed() { curl -s -m 20 -X POST -H "Idempotency-Key: $1" "$(url 1)$2"; }
writes() { [[ $(status -X PUT "$(url 1)/kv/after" -d 1) == 20? ]]; }
cat >"$WORK/work.py" <<'PY'
"""work.py PORT cycle COUNT PAYLOAD RESULT | fill PAYLOAD | drain RESULT: prints how many tasks it handled."""
import http.client, json, sys, time, uuid
connection = http.client.HTTPConnection("127.0.0.1", int(sys.argv[1]), timeout=60)
mode, numbers = sys.argv[2], [int(word) for word in sys.argv[3:]]
def post(path, body=None, headers={}, tries=100):
    for _ in range(tries):
        connection.request("POST", path, body, headers)
        response = connection.getresponse()
        data = response.read()
        if response.status != 507: break
        time.sleep(0.1)
    return response.status, data
def add(size, tries=100):
    return post("/tasks", json.dumps({"kind": "a", "payload": "p" * size}), {"Content-Type": "application/json"}, tries)[0] == 201
def finish(size, key):
    status, task = post("/tasks/claim?worker=w&kinds=a", None, {"Idempotency-Key": key})
    return status == 200 and post("/tasks/%(id)s/complete?token=%(token)d" % json.loads(task), b"r" * size)[0] == 200
count = 0
if mode == "cycle":
    while count < numbers[0] and add(numbers[1]) and finish(numbers[2], "claim-%d-%d" % (numbers[1], count)): count += 1
while mode == "fill" and count < 400 and add(numbers[0], tries=5): count += 1
while mode == "drain" and finish(numbers[0], uuid.uuid4().hex): count += 1
print(count)
PY
work() { python3 "$WORK/work.py" "$PORT" "$@"; }

start 1; start 2 --memory-limit 512MiB; start 3 --memory-limit 96MiB
wait_ready
get -X POST "$(url 1)/leader/transfer?to=n1" >/dev/null
check "the budget follows the smallest limit" within 15 has_budget 1 96

keyed order '/kv/orders?op=incr' >/dev/null
same "payloads of more than the limit pass through" 150 "$(work cycle 150 700000 1)"
same "and so do results" 800 "$(work cycle 800 1 131072)"
check "writes are still accepted" within 5 writes
check "idempotency records are within their budget" [ "$(uses 1 idempotency_records)" -le $((12 << 20)) ]
check "and so are results" [ "$(uses 1 finished_tasks)" -le $((6 << 20)) ]
caches() { echo "$(uses "$1" idempotency_records) $(uses "$1" finished_tasks) $(uses "$1" evicted_idempotency_keys)"; }
alike() { [[ $(caches 1) =~ ^[0-9]+\ [0-9]+\ [0-9]+$ ]] && [ "$(caches 1)" = "$(caches 2)" ] && [ "$(caches 1)" = "$(caches 3)" ]; }
check "all nodes have evicted the same" within 10 alike
same "a small response is still replayed" 1 "$(keyed order '/kv/orders?op=incr' | jq -r .value)"
same "a retry of an evicted claim says so" "504 unknown expired" \
    "$(keyed claim-700000-0 '/tasks/claim?worker=w&kinds=a' | jq -r '"\(.status) \(.applied) \(.outcome)"')"
same "and so does its lookup" expired "$(get "$(url 2)/requests/key:claim-700000-0" | jq -r .outcome)"

added=$(work fill 500000)
check "tasks are refused when the smallest node is full (after $added)" [ "$added" -lt 200 ]
blames_tasks() {
    get "$(url 1)/doctor" | jq -e '.memory_bytes.tasks > 1e7 and any(.findings[];
        (.code | startswith("memory_")) and .nodes == ["n3"] and .evidence.tasks_bytes > 1e7)' >/dev/null
}
check "the doctor shows what uses the memory" within 10 blames_tasks
same "the full cluster finishes its tasks" "$added" "$(work drain 131072)"
check "and accepts writes again" within 15 writes
head -c 1000000 /dev/zero | tr '\0' x >"$WORK/value"
get --retry 10 --retry-all-errors -X PUT "$(url 1)/kv/big/[1-20]" --data-binary "@$WORK/value" >/dev/null
same "a page of large values ends early, as the free memory allows" true \
    "$(get "$(url 3)/kv?prefix=big/" | jq '.count >= 1 and .count <= 6 and has("next")')"
check "the smallest node never exceeded its 96 MiB ($(peak 3))" [ "$(peak 3)" -le 96 ]

get -o /dev/null -X POST "$(url 1)/leader/transfer?to=n1"
is_refused() { [ "$(status -X PUT "$(url 1)/kv/big/$RANDOM$RANDOM" --data-binary "@$WORK/value")" = 507 ] &&
    [ "$(status -X PUT "$(url 1)/kv/after" -d 1)" = 507 ]; }
fills() { for _ in $(seq 20); do is_refused && return; done; return 1; }
check "values fill the follower's memory" within 30 fills
get -o /dev/null -X DELETE "$(url 1)/kv?prefix=big/"
check "deleting them frees it, although the leader has plenty" within 20 writes

end TERM 3; start 3 --memory-limit 256MiB
check "the budget grows with the limit" within 20 has_budget 2 256

# One request at a time never has more in flight than one value, however fast they follow each other.
end_all
rm -rf "$WORK"/n?
NODES=1
start 1 --memory-limit 96MiB
wait_ready
check "a fast client is not refused while there is memory" \
    get --fail-early -o /dev/null -X PUT "$(url 1)/kv/fast/[1-35]" --data-binary "@$WORK/value"
