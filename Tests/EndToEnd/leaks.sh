#!/usr/bin/env bash
# One node of three runs under memcheck, which finds leaks that are too slow for soak.sh, and uses of freed memory.
# It serves the soak's traffic, and then applies every operation of the API. Part of .ci/extended.
# shellcheck source=lib.sh
. "$(dirname "$0")/lib.sh"
scripts=$(dirname "$0")
venv=$(tool jsonschema)/venv

# Swift stores the pointer to an object's side table shifted, so memcheck does not see it.
cat >"$WORK/suppressions" <<'END'
{
   side-table
   Memcheck:Leak
   ...
   fun:_ZN5swift9RefCounts*
}
END
start 1 --enable-faults
start 2 --enable-faults
valgrind --quiet --undef-value-errors=no --fair-sched=yes --suppressions="$WORK/suppressions" \
    --vgdb-prefix="$WORK/vgdb" --log-file="$WORK/memcheck" \
    "$PARLEY_BIN" serve --name n3 --listen "127.0.0.1:$((PORT + 2))" --data-dir "$WORK/n3" --cluster "$(cluster)" \
    --enable-faults </dev/null >>"$WORK/n3.log" 2>&1 &
PID[3]=$!
wait_ready
has_newest_level() { get "$(url 3)/cluster" | jq -e '.level >= 4 and .level_waits_for == null' >/dev/null; }
has_no_leaks() {
    timeout 120 vgdb --vgdb-prefix="$WORK/vgdb" --pid="${PID[3]}" --max-invoke-ms=0 \
        -c leak_check full definiteleak any -c v.info n_errs_found >"$WORK/leaks" 2>&1 &&
        grep -q '^n_errs_found' "$WORK/leaks" && ! grep -m 10 -A 8 'definitely lost in' "$WORK/leaks"
}
has_no_invalid_access() { no_match -A 20 -E 'Invalid (read|write|free)' "$WORK/memcheck"; }

check "the cluster has agreed on its format level" within 60 has_newest_level
check "mixed traffic is served" python3 -B "$scripts/soak.py" traffic 15 $((PORT + 2))
check "every operation is served" "$venv/bin/python" -B "$scripts/openapi_scenario.py" "$PORT"
check "no memory is lost" has_no_leaks
check "no freed memory is used" has_no_invalid_access
