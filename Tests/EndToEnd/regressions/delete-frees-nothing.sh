#!/usr/bin/env bash
# After keys are deleted and the history is compacted, a restarted node must not need their memory.
# shellcheck source=../lib.sh
source "$(dirname "$0")/../lib.sh"
start_all
wait_ready
memory() { awk '$1 == "VmRSS:" { print int($2 / 1024) }' "/proc/${PID[2]}/status"; }
empty=$(memory)
for ((first = 0; first < 400000; first += 2000)); do
    seq -f "{\"key\":\"tmp/%07g\",\"value\":\"$(printf '%0300d' 0)\"}" "$first" $((first + 1999)) |
        get -m 60 -o /dev/null -H 'Content-Type: application/x-ndjson' --data-binary @- "$(url 1)/kv"
done
same "400,000 keys are stored" 400000 "$(get "$(url 2)/kv?count" | jq .count)"
full=$(memory)
get -m 60 -o /dev/null -X DELETE "$(url 1)/kv?prefix=tmp/"
sleep 4
get -o /dev/null -X POST "$(url 1)/compact?keep=1"
many 300 "$(url 1)/kv/a" -X PUT -d 1
sleep 2
end KILL 2
start 2
wait_ready
restarted=$(memory)
check "more than half of the memory is free again (empty $empty, full $full, restarted $restarted MiB)" \
    test "$restarted" -lt $(((empty + full) / 2))
