#!/usr/bin/env bash
# parley worker passes the task scenarios of the client libraries.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
export PARLEY_BIN PORT
clients=$(dirname "$0")/clients
mapfile -t names < <(sed -n '/^@scenario/{n;s/^def \([a-z_]*\).*/\1/p}' "$clients/scenarios/tasks.py")
check "the task scenarios" python3 -B "$clients/run.py" --driver "env PARLEY_BIN=$PARLEY_BIN python3 $clients/worker_driver.py" "${names[@]}"
