#!/usr/bin/env bash
# Sends the same random requests to Debian's etcd and to Parley, over both transports, and compares responses and events.
# REQUESTS is their number, and SEED selects them.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/etcd-lib.sh
. "$(dirname "$0")/etcd-lib.sh"
venv=$(tool aetcd)/venv

start_real_etcd 20
for i in $NODES; do start_etcd "$i"; done
wait_ready
check "${REQUESTS:=1500} random requests have the same results" \
    "$venv/bin/python" "$(dirname "$0")/etcd-differential.py" "$(etcd_address 20)" "$(etcd_address 2)" "$REQUESTS" "${SEED:-1}"
