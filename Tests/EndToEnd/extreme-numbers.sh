#!/usr/bin/env bash
# No number in a request, however large, makes a node overflow and crash.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
start_all
wait_ready
supports_every_operation() { get "$(url 1)/cluster" | jq -e '.level >= 4' >/dev/null; }
check "the cluster has agreed on its format level" within 30 supports_every_operation
check "every operation survives extreme numbers" python3 -B "$(dirname "$0")/extreme_numbers.py" "$(url 1)"
for i in $NODES; do
    check "n$i still applies writes" get --retry 10 --retry-delay 1 --retry-all-errors -o /dev/null -X PUT "$(url "$i")/kv/after" -d "$i"
done
