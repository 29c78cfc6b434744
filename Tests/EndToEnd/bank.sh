#!/usr/bin/env bash
# A bank of 20 participants makes transfers while each node is restarted in turn, and one loses its disk.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
TRANSFERS=${TRANSFERS:-100000}
start_all
wait_ready
echo 0 >"$WORK/progress"
python3 "$(dirname "$0")/bank.py" "$TRANSFERS" "$WORK/progress" "$(url 1)" "$(url 2)" "$(url 3)" >"$WORK/result" &
PID[bank]=$!
percent() { tail -n 1 "$WORK/progress"; }
has_reached() { [ "$(percent)" -ge "$1" ] || ! kill -0 "${PID[bank]}"; }

for i in $NODES; do
    within 300 has_reached $((i * 20 - 10))
    check "n$i stops while the bank works ($(percent) %)" [ "$(percent)" -lt 100 ]
    if [ "$i" = 1 ]; then end TERM "$i"; else end KILL "$i"; fi
    [ "$i" != 2 ] || rm -r "$WORK/n$i"
    start "$i"
    wait_ready
    check "n$i votes again" "$PARLEY_BIN" members check-stop "n$((i % 3 + 1))" --wait 60s --endpoints "$(endpoints)"
done
check "every snapshot has all the money, and each payment arrives once and in order" wait "${PID[bank]}"
unset 'PID[bank]'
check "all transfers were made: $(cat "$WORK/result")" \
    json_holds ".transfers == $TRANSFERS and .snapshots > 20 and .most_in_transit > 0" "$WORK/result"
