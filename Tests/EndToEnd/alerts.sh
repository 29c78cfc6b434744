#!/usr/bin/env bash
# What nodes give to Prometheus and Grafana: every series that a rule or a panel names is there from the start, the rules
# are quiet on a healthy cluster, and each one fires when its figures are bad. Prometheus' own promtool judges.
. "$(dirname "$0")/lib.sh"
start_all
wait_ready
P=$(url 1)
for i in $NODES; do get "$(url "$i")/metrics" >"$WORK/m$i.first"; done
get -D "$WORK/head" "$P/alerts.yaml" >"$WORK/alerts.yaml"
check "rules are YAML" grep -qi '^content-type: application/yaml' "$WORK/head"
get "$P/dashboard.json" >"$WORK/dashboard.json"
# One expression a line, as Grafana would send it.
jq -r '.panels[].targets[]?.expr' "$WORK/dashboard.json" | sed 's/\$__rate_interval/5m/g; s/\$instance/.*/g' >"$WORK/panels"
check "the dashboard has panels" [ "$(wc -l <"$WORK/panels")" -gt 30 ]

names() { grep -ohE '\b(parley|process)_[a-z_]+' "$@" | sort -u; }
told() { sed -nE 's/^# TYPE ([^ ]+).*/\1/p; s/^([a-z_]+).*/\1/p' "$1" | sort -u; }
told "$WORK/m1.first" >"$WORK/there"
names "$WORK/alerts.yaml" "$WORK/panels" >"$WORK/named"
check "series are named" [ "$(wc -l <"$WORK/named")" -gt 50 ]
get "$P/metrics/work" >"$WORK/work"
no_output "each of them is there before anybody has asked for anything" comm -23 "$WORK/named" <(told "$WORK/work" | sort -u - "$WORK/there")

promtool=$(tool promtool)/usr/bin/promtool
clean() { "$promtool" check metrics <"$1" >"$WORK/told" 2>&1 || { cat "$WORK/told"; return 1; }; }
check "promtool has nothing against the metrics" clean "$WORK/m1.first"
valid() { "$promtool" check rules "$1" >"$WORK/told" 2>&1 || { cat "$WORK/told"; return 1; }; }
check "nor against the rules" valid "$WORK/alerts.yaml"
jq -Rn '{groups: [{name: "panels", rules: [inputs | {record: "panel", expr: ., labels: {n: "\(input_line_number)"}}]}]}' \
    "$WORK/panels" >"$WORK/panels.json"
check "nor against the dashboard's expressions" valid "$WORK/panels.json"

# Two hours and a half, told from two looks at a cluster that works.
get -o /dev/null -X PUT "$P/topics/orders/subscribers/billing"
get -o /dev/null "$P/topics/orders" -d 1
for i in $NODES; do get "$(url "$i")/metrics/work" >"$WORK/m$i.work"; done
many 200 "$P/kv/a" -X PUT -d 1
many 200 "$(url 2)/kv/a"
sleep 1
for i in $NODES; do get "$(url "$i")/metrics" >"$WORK/m$i.later"; done
told "$WORK/m1.later" >"$WORK/later"
no_output "no metric comes later" comm -13 "$WORK/there" "$WORK/later"
python3 "$(dirname "$0")/alerts.py" "$WORK" >"$WORK/tests.json"
judged() { "$promtool" test rules "$WORK/tests.json" >"$WORK/told" 2>&1 || { head -n 40 "$WORK/told"; return 1; }; }
check "rules are quiet while all is well, and each of $(grep -c 'alert:' "$WORK/alerts.yaml") fires when something is wrong" judged
