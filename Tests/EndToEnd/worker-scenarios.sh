#!/usr/bin/env bash
# The command line passes the task and credential scenarios of the client libraries.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
export PARLEY_BIN PORT
clients=$(dirname "$0")/clients
mapfile -t names < <(sed -n '/^@scenario/{n;s/^def \([a-z_]*\).*/\1/p}' "$clients"/scenarios/{tasks,credentials}.py)
check "the scenarios" python3 -B "$clients/run.py" --driver "env PARLEY_BIN=$PARLEY_BIN python3 $clients/worker_driver.py" "${names[@]}"
