#!/usr/bin/env bash
# `parley bench report` against Parley and a real etcd, both with TLS and authentication.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
# shellcheck source=secured.sh
source "$(dirname "$0")/secured.sh"
# shellcheck source=etcd-lib.sh
source "$(dirname "$0")/etcd-lib.sh"
NODES=1 ETCD_SCHEME=https
AT=$(etcd_url 5) PARLEY_ENDPOINTS=$(endpoints)
export PARLEY_ENDPOINTS ETCDCTL_CACERT=$PARLEY_CA
start_secured --listen-etcd "$(etcd_address 1)"
start_real_etcd 5 --cert-file "$WORK/certs/n1.crt" --key-file "$WORK/certs/n1.key" --bcrypt-cost 4
# Opening 64 connections takes longer than a node waits for a first request.
slow_bench() { strace -fo /dev/null --seccomp-bpf -e trace=connect -e inject=connect:delay_exit=200ms "$PARLEY_BIN" bench "$@"; }
check "slowly opened connections to etcd's gateway work" slow_bench put --etcd --endpoints "$AT" --duration 100ms --rate 100 --keys 100
{ ctl del --prefix bench/ && ctl put bench/other 1 && ctl user add root:secret && ctl auth enable; } >/dev/null 2>&1
export ETCDCTL_USER=root:secret
"$PARLEY_BIN" ns create k >/dev/null
PARLEY_NS=k "$PARLEY_BIN" bench report stale --output "$WORK/own" --duration 100ms --rounds 1 --keys 100 \
    --etcd "$(etcd_url 1)" --etcd-ca "$PARLEY_CA" >/dev/null
check "the report names the namespace" grep -q '^- Parley .*/ns/k' "$WORK/own/report.md"
check "Parley's etcd port is not called etcd" grep -q '^- etcd API of Parley ' "$WORK/own/report.md"
check "slowly opened connections stay open" \
    slow_bench report stale --output "$WORK/own" --duration 100ms --rounds 1 --keys 100 --etcd "$(etcd_url 1)" --etcd-ca "$PARLEY_CA"
kubernetes() {
    "$PARLEY_BIN" bench report kubernetes --output "$WORK/own" --duration 500ms --rounds 1 --min-nodes 1000 --max-nodes 1250 "$@"
}
check "the Kubernetes workload runs on both systems" \
    kubernetes --endpoints "$(etcd_url 1)" --etcd "$AT" --etcd-ca "$PARLEY_CA" --etcd-user root <<<secret
check "each has the scheduled write rate, and latencies of writes and events" json_holds \
    '.results[:2] | length == 2 and all((.per_second.median - 120 | fabs) < 10 and .p99_ms.median > 0 and .watch_p99_ms.median > 0)' \
    "$WORK/own/report.json"
check "--ca replaces the variable" env -u PARLEY_CA "$PARLEY_BIN" bench report stale --ca "$PARLEY_CA" --output "$WORK/own" \
    --duration 100ms --rounds 1 --keys 100
check "a native port is named as the cause" fails_with 'is a native port' kubernetes
check "so is a real etcd" fails_with 'not a Parley node' kubernetes --endpoints "$AT"
enable_authentication
admin put bench/other 1 >/dev/null
grant bench 'read,write,watch=kv:bench/*' 'write,acquire=tasks:bench-*'
act_as bench

OUT=$WORK/report
report() {
    "$PARLEY_BIN" bench report --output "$OUT" --duration 100ms --rounds 2 --keys 200 --watchers 20 --tasks 100 --timeout 60s "$@"
}
compare() { report --etcd "$AT" --etcd-ca "$PARLEY_CA" --etcd-user root "$@" <<<"${PASSWORD:-secret}"; }
results() { jq -c ".results | $1" "$OUT/report.json"; }
key_count() { get "$(url 1)/kv?prefix=bench/&count" | jq .count; }
task_count() { admin task counts | jq "[.. | .$1? | numbers] | add"; }
has_valid_charts() { # has_valid_charts COUNT
    python3 - "$OUT" "$1" <<'PYTHON'
import pathlib, re, sys, xml.dom.minidom
directory = pathlib.Path(sys.argv[1])
charts = re.findall(r"\]\((.*\.svg)\)", (directory / "report.md").read_text())
for chart in charts:
    xml.dom.minidom.parse(str(directory / chart))
sys.exit(len(charts) != int(sys.argv[2]))
PYTHON
}

check "the default workloads succeed" compare
same "both systems have two rounds of every row, but etcd has no tasks" '[12,11]' \
    "$(results 'map(select(.per_second.median > 0 and (.server_cpu_us.rounds | length) == 2)) | group_by(.system) | map(length)')"
same "the tasks were completed" 200 "$(task_count completed)"
check "the linked charts are valid XML" has_valid_charts 4
check "the report names etcd's version and API" grep -q '^- etcd 3\..*gRPC with TLS' "$OUT/report.md"

check "the growth series succeed" compare grow-keys grow-watches grow-connections --max-keys 2000 --max-watches 150 --max-connections 20
same "each step has a memory figure" 16 "$(results 'map(select(.node_memory_mib.median > 1)) | length')"
check "each series has two charts" has_valid_charts 6
same "only the other key is left in Parley" 1 "$(key_count)"
same "only the other key is left in etcd" bench/other "$(ctl get --prefix '' --keys-only)"

"$PARLEY_BIN" bench report tasks --output "$OUT" --keys 100 --tasks 3000 --rounds 100 2>"$WORK/interrupted" &
PID[bench]=$!
has_ready_tasks() { [ "$(task_count ready)" -gt 0 ]; }
within 60 has_ready_tasks
end TERM bench
same "an interrupted run fails" '1 parley: interrupted' "$STATUS $(<"$WORK/interrupted")"
same "it leaves no keys and no unfinished tasks" '1 0 0' "$(key_count) $(task_count ready) $(task_count claimed)"

"$PARLEY_BIN" bench report stale --output "$OUT" --keys 100 --duration 200ms --rounds 100 >/dev/null 2>&1 &
PID[bench]=$!
has_loaded() { [ "$(key_count)" = 101 ]; }
within 60 has_loaded
get -X DELETE "$(url 1)/kv?prefix=bench/" >/dev/null
end 0 bench # only waits
same "failed reads give an error instead of a rate" '5 [null,"status 404"]' "$STATUS $(results '.[0] | [.per_second, .error[:10]]')"

grant bench 'read,write=kv:bench/*'
check "a denied watch is reported" fails_with 'status 403' report watch stale
same "the other workload still has its rate" '[true,false]' "$(results 'map(has("per_second"))')"
PASSWORD=wrong check "a wrong etcd password is reported" fails_with 'invalid user ID or password' compare
check "an untrusted etcd is reported" fails_with 'TLS handshake failed' report --etcd "$AT"
check "an unsafe prefix is rejected" fails_with '--prefix may contain only' report --prefix 'a&all'
same "failed runs leave no keys" 0 "$(key_count)"
