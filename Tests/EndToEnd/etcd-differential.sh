#!/usr/bin/env bash
# Sends the same random requests to Debian's etcd and to Parley, over both transports, and compares responses and events.
# REQUESTS is their number, and SEED selects them.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/etcd-lib.sh
. "$(dirname "$0")/etcd-lib.sh"
python3 -m venv "$WORK/venv"
"$WORK/venv/bin/pip" install --quiet --disable-pip-version-check --no-compile aetcd==1.0.0

start_real_etcd 20
for i in $NODES; do start_etcd "$i"; done
wait_ready
check "${REQUESTS:=1500} random requests have the same results" \
    "$WORK/venv/bin/python" "$(dirname "$0")/etcd-differential.py" "$(etcd_address 20)" "$(etcd_address 2)" "$REQUESTS" "${SEED:-1}"
