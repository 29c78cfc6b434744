#!/usr/bin/env bash
# Sends the same random requests to Debian's etcd and to Parley, over both transports, and compares responses and events.
# REQUESTS is their number, and SEED selects them.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/etcd-lib.sh
. "$(dirname "$0")/etcd-lib.sh"
# The package is only unpacked, because installing it would start a service.
(cd "$WORK" && apt-get -qq download etcd-server 2>/dev/null && dpkg -x etcd-server_*.deb oracle)
python3 -m venv "$WORK/venv"
"$WORK/venv/bin/pip" install --quiet --disable-pip-version-check --no-compile aetcd==1.0.0

peer=http://$(etcd_address 21)
"$WORK/oracle/usr/bin/etcd" --data-dir "$WORK/etcd" --listen-client-urls "$(etcd_url 20)" --advertise-client-urls "$(etcd_url 20)" \
    --listen-peer-urls "$peer" --initial-advertise-peer-urls "$peer" --initial-cluster "default=$peer" </dev/null >"$WORK/etcd.log" 2>&1 &
PID[etcd]=$!
for i in $NODES; do start_etcd "$i"; done
wait_ready
is_healthy() { [ "$(status "$(etcd_url 20)/health")" = 200 ]; }
within 30 is_healthy
check "${REQUESTS:=1500} random requests have the same results" \
    "$WORK/venv/bin/python" "$(dirname "$0")/etcd-differential.py" "$(etcd_address 20)" "$(etcd_address 2)" "$REQUESTS" "${SEED:-1}"
