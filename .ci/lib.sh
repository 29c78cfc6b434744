# shellcheck shell=bash
# The test runner behind .ci/test, .ci/integration and .ci/extended, which source it from the top of the repository.
# Failures and skips are collected in files, because scripts run in background shells. `report` lists them.
# shellcheck source=cache.sh
source .ci/cache.sh

# .ci/run passes one directory to both of its stages, so that the last report covers the whole run.
results=${TEST_RESULTS:-}
unset TEST_RESULTS
scratch=$(mktemp -d "${TMPDIR:-/tmp}/parley-ci.XXXXXX")
results=${results:-$scratch}
touch "$results"/{failures,details,skips}
next_port=${PORT:-17071}
# suites.sh replaces these two.
logs=$scratch
starter=start_script
# shellcheck disable=SC2034 # used by .ci/integration and suites.sh
common_packages=(etcd-client gcc iproute2 openssl procps python3-hpack python3-pytest python3-venv xz-utils)

# A launcher for scripts that take only the CPU time that others leave. The kernel divides time among sessions first
# (sched(7), autogroup), so it needs a session of its own with the lowest priority.
# shellcheck disable=SC2034 # used by .ci/integration and suites.sh
at_idle_priority=(setsid bash -c '{ echo 19 >/proc/self/autogroup; } 2>/dev/null; exec chrt --idle 0 "$@"' idle)

stop_jobs() { jobs -p | xargs -r kill 2>/dev/null || true; wait; }
trap 'stop_jobs; rm -rf "$scratch"' EXIT
trap 'exit 130' HUP INT TERM

# The same flags as in the README's first command, so that the two share one debug build.
debug_flags=(-debug-info-format none --disable-index-store)
# Test targets that only .ci/extended builds: those of the verification tools, and long randomised runs.
slow_test_targets='SimulatorTests LinearizabilityTests parley-labTests LinksTests GossipTests'
# shellcheck disable=SC2034 # used by the scripts that source this file
omitted_from_debug_build="$slow_test_targets parley-lab NodeSimulator Simulator Linearizability"
# Unit tests that .ci/test leaves to .ci/integration: randomised runs of Raft and of the store's models.
# shellcheck disable=SC2034
slow_unit_tests='Tests\.(Random|[A-Za-z]+Model)Tests/'
unit_test_runner=(swift test --skip-build "${debug_flags[@]}")

debug_build() {
    # Package.swift reads this variable.
    TEST_INDEX_STORE=$(swift build --show-bin-path)/index/store || return
    export TEST_INDEX_STORE
    swift build --build-tests --explicit-target-dependency-import-check error "${debug_flags[@]}"
}
record_failure() { echo "$1" >>"$results/failures"; }

# step NAME COMMAND...: runs the command and records a failure. Returns 0 either way, so that the next step runs.
step() {
    local name=$1 start=$SECONDS outcome=passed
    shift
    printf '\n== %s\n' "$name"
    "$@" || { outcome=FAILED; record_failure "$name"; }
    printf '== %s: %s after %d s\n' "$name" "$outcome" $((SECONDS - start))
}
has_failed() { grep -qxF -- "$1" "$results/failures"; } # has_failed STEP

# scripts_of STAGE...: the names in .ci/stages, in their order there
scripts_of() { awk -v stages=" $* " '!/^#/ && NF && index(stages, " " $1 " ") { print $2 }' .ci/stages; }
time_limit_of() { awk -v name="$1" '!/^#/ && $2 == name { print 60 * ($3 ? $3 : 20) }' .ci/stages; }

# Every script must be listed exactly once, and some other script must use each helper.
check_stages() {
    local name code=0
    diff <(find Tests/EndToEnd -name '*.sh' -printf '%P\n' | sed 's/\.sh$//' | sort) \
        <(scripts_of smoke alone parallel simulation extended exclusive background benchmark helper | sort) >"$scratch/stages" || code=1
    sed -n 's/^< \(.*\)/\1.sh is in no stage: add it to .ci\/stages/p
        s/^> \(.*\)/\1 is in .ci\/stages twice, or has no script/p' "$scratch/stages"
    for name in $(scripts_of helper); do
        grep -rqE --include='*.sh' "^[^#]*[/ ]${name##*/}\.sh" Tests/EndToEnd || { echo "no script uses $name.sh"; code=1; }
    done
    return $code
}

# require_scripts STAGES NAME...: exits unless each name is a script of one of the stages.
require_scripts() {
    local name known
    known=$(scripts_of "$1")
    for name in "${@:2}"; do
        grep -qxF -- "$name" <<<"$known" || { echo "$0: no script '$name'; there are: $(xargs <<<"$known")" >&2; exit 2; }
    done
}
use_program() { # use_program PATH: exports it as PARLEY_BIN
    [[ -f $1 && -x $1 ]] || { echo "$0: $1 is not a program" >&2; exit 2; }
    PARLEY_BIN=$(realpath "$1")
    export PARLEY_BIN
}
# Starting jq 1.6 would take a third of the scripts' CPU time.
use_fast_jq() {
    [ "$(jq --version)" != jq-1.6 ] || PATH=$(bash .ci/tool debian-13)/bin:$PATH
}
log_of() { echo "$logs/${1//\//-}.log"; } # log_of SCRIPT

# unit_tests ARGUMENT...: runs them with unit_test_runner. A filter that matches no test is a failure.
unit_tests() {
    local code=0 log=$scratch/unit-tests
    # A test's time limit includes its wait for a thread, so no more tests start than there are threads.
    NO_COLOR=1 SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH=$(nproc) \
        timeout --foreground 900 "${unit_test_runner[@]}" "$@" 2>&1 | tee "$log" || code=1
    sed -nE 's/^[^ ]+ +Test ((".*"|[^ ]+) skipped(: ".*"|\.))$/unit tests: \1/p' "$log" >>"$results/skips"
    grep -a '✘' "$log" | head -n 30 >>"$results/details" || true
    grep -aqE 'Test run with [1-9][0-9]* tests? ' "$log" || { echo "no test run was completed"; code=1; }
    return $code
}

# judge NAME EXIT_CODE LOG: records a script's skips, and prints why it failed, if it did. The exit code is not enough:
# a check in a subshell can't change it, and a script that ends early may exit with 0.
judge() {
    sed -n 's/^\([^ :]*\): SKIPPED: /\1: /p' "$3" >>"$results/skips"
    if [ "$2" = 124 ]; then
        echo "it exceeded its time limit"
    elif [ "$2" != 0 ]; then
        echo "it exited with $2"
    elif grep -aqE '^[^ :]+: FAILED: ' "$3"; then
        echo "a check failed"
    elif ! grep -aqE '^[1-9][0-9]* passed, 0 failed|^[^ :]+: SKIPPED: ' "$3"; then
        echo "it ran no checks"
    fi
}

# start_script live|buffered NAME [LAUNCHER...]: starts a script in the background, with 100 ports of its own.
# Buffered output is printed when the script ends, so that concurrent scripts don't interleave.
start_script() {
    local mode=$1 name=$2 port=$next_port log
    log=$(log_of "$name")
    next_port=$((next_port + 100))
    # From 32768 on, outgoing connections may take a port first. The first scripts have long ended by then.
    [ "$next_port" -lt 32600 ] || next_port=17071
    rm -f "$log.result"
    (
        trap 'stop_jobs; exit 143' HUP TERM
        start=$SECONDS code=0 limit=$(time_limit_of "$name")
        [ "$name" != soak ] || limit=$((limit + ${SOAK_SECONDS:-1200}))
        : >"$log"
        # timeout leaves the process group, so it would outlive a killed run.
        PORT=$port "${@:3}" setpriv --pdeathsig TERM timeout --kill-after=2m "$limit" \
            bash "Tests/EndToEnd/$name.sh" </dev/null >>"$log" 2>&1 8<&- &
        script=$!
        [ "$mode" != live ] || tail --pid="$script" -s 0.1 -n +1 -f "$log" &
        wait "$script" || code=$?
        wait
        [ "$mode" = live ] || cat "$log"
        reason=$(judge "$name" "$code" "$log")
        outcome=passed
        ! grep -aqE '^[^ :]+: SKIPPED: ' "$log" || outcome=skipped
        if [ -n "$reason" ]; then
            outcome=failed
            record_failure "$name: $reason"
            { printf '\n== %s failed:\n' "$name"; grep -a FAILED "$log" || true; tail -n 30 "$log"; } >>"$results/details"
        fi
        echo "-- $name ${reason:+FAILED: }${reason:-ended} after $((SECONDS - start)) s"
        echo "$outcome $((SECONDS - start))" >"$log.result"
    ) &
}

# A runner that was killed recorded nothing, which must not count as a pass.
# bash may forget the status of one that ended long ago, so a runner also leaves a file once it has recorded its result.
await() { # await PID NAME
    local code=0
    wait "$1" || code=$?
    [ "$code" = 0 ] || [ -e "$(log_of "$2").result" ] || record_failure "$2: its runner exited with $code"
}

run_alone() { # run_alone NAME...
    local name
    for name; do
        "$starter" live "$name"
        await $! "$name"
    done
}

run_parallel() { # run_parallel NAME...: three at a time, because they mostly wait
    local name pid
    local -A running=()
    for name; do
        while [ ${#running[@]} -ge 3 ]; do
            sleep 0.2
            for pid in "${!running[@]}"; do
                ! kill -0 "$pid" 2>/dev/null || continue
                await "$pid" "${running[$pid]}"
                unset "running[$pid]"
            done
        done
        "$starter" buffered "$name"
        running[$!]=$name
    done
    for pid in "${!running[@]}"; do await "$pid" "${running[$pid]}"; done
}

is_expected_skip() { # is_expected_skip "SCRIPT: REASON"
    local when pattern
    while read -r when pattern; do
        case $when in
        always) ;;
        no-shared) [ ! -d ../shared ] || continue ;;
        github) [ "${GITHUB_ACTIONS:-}" = true ] || continue ;;
        *) continue ;;
        esac
        # shellcheck disable=SC2053 # it is a pattern
        [[ $1 != $pattern ]] || return 0
    done <.ci/expected-skips
    return 1
}

# Lists the skips and the failures, and fails if there is a failure or, in CI, an unexpected skip.
report() {
    local skip unexpected=0 failures
    cat "$results/details"
    printf '\n== %d skipped\n' "$(wc -l <"$results/skips")"
    while IFS= read -r skip; do
        if is_expected_skip "$skip"; then
            echo "expected:   $skip"
        else
            echo "UNEXPECTED: $skip"
            unexpected=$((unexpected + 1))
        fi
    done <"$results/skips"
    mapfile -t failures <"$results/failures"
    if [ "${CI:-}" = true ] && [ "$unexpected" -gt 0 ]; then
        failures+=("$unexpected of the skips are not in .ci/expected-skips")
    fi
    # Logs are often cut to their end, so the failed checks are repeated here.
    grep -aE '^[^ :]+: FAILED: |✘' "$results/details" | cut -c 1-300 | awk '!seen[$0]++ && ++count <= 10' || true
    printf '== %d failed, after %d s\n' ${#failures[@]} "$SECONDS"
    [ ${#failures[@]} = 0 ] || { printf 'FAILED: %s\n' "${failures[@]}"; return 1; }
}
