# shellcheck shell=bash
# The runner of .ci/extended and .ci/benchmarks. It installs what the suites need, isolates them, and keeps their results.
# shellcheck source=lib.sh
source .ci/lib.sh

needs_of() { awk -v name="$1" '!/^#/ && $2 == name { for (i = 4; i <= NF; i++) print $i }' .ci/stages; }
install_needs() { # install_needs SUITE
    local need packages=()
    mapfile -t packages < <(needs_of "$1" | grep -v '^tool:\|^online$\|^quiet$')
    bash .ci/setup "${packages[@]}" || return
    for need in $(needs_of "$1" | sed -n 's/^tool://p'); do bash .ci/tool "$need" >/dev/null || return; done
}

# start_suite live|buffered SUITE [LAUNCHER...]: in a network namespace of its own, unless it is `online` or that is
# not permitted.
start_suite() {
    if grep -qx online <<<"$(needs_of "$2")" || ! unshare --net ip link set lo up 2>/dev/null; then
        start_script "$@"
    else
        start_script "$@" unshare --net sh -c 'ip link set lo up && exec "$@"' isolated
    fi
}
starter=start_suite

start_background() { # start_background SUITE...: runs them one after another, in one background job
    (
        trap 'stop_jobs; exit 143' HUP TERM
        for name; do
            start_suite buffered "$name" "${at_idle_priority[@]}"
            await $! "$name"
        done
    ) &
}

# A result holds while the programs and the tests' files are the same. Another suite's script is not among them, so that
# fixing one suite does not repeat all the others. Nor is a file that may receive this run's output.
shared_inputs() {
    cat "$PARLEY_BIN"
    [ ! -e "$PARLEY_BIN-lab" ] || cat "$PARLEY_BIN-lab"
    echo "${PARLEY_THREADS:-}"
    find . \( -name .git -o -name '.build*' -o -name .parley-dev -o -name __pycache__ \) -prune \
        -o -type f ! -name '*.log' ! -name '*.out' -print |
        grep -vxFf <(scripts_of extended exclusive background benchmark | sed 's,.*,./Tests/EndToEnd/&.sh,') | LC_ALL=C sort |
        xargs -d '\n' sha256sum
}
outcome_of() { cut -d' ' -f1 "$(log_of "$1").result" 2>/dev/null; }

print_durations() { # print_durations SUITE...
    local name
    printf '\n== seconds, outcome and suite; the logs are in %s\n' "$logs"
    for name; do
        awk -v name="$name" '{ printf "%6d  %-8s %s\n", $2, $1, name }' "$(log_of "$name").result" 2>/dev/null || true
    done | sort -rn
}

# run_suites STAGES [--list | --restart | SUITE...]
run_suites() {
    local stages=$1 name inputs own job chosen=() together=() alone=() background=() quiet=()
    shift
    logs=$PWD/.build-$(basename "$0")
    [ "$*" != --list ] || { scripts_of "$stages"; return; }
    [ "$*" = --restart ] || require_scripts "$stages" "$@"
    mkdir -p "$logs"
    # Scripts and services must not inherit descriptor 8, which holds the lock.
    exec 8<"$logs"
    flock --nonblock 8 || { echo "$0: another run uses $logs" >&2; exit 2; }
    if [ "$*" = --restart ] || [ -e "$logs/complete" ]; then rm -f "$logs"/{*.inputs,complete}; fi
    [ "$*" != --restart ] || shift
    mapfile -t chosen < <(if [ $# = 0 ]; then scripts_of "$stages"; else printf '%s\n' "$@" | awk '!seen[$0]++'; fi)

    bash .ci/setup "${common_packages[@]}"
    use_fast_jq
    [ -n "${PARLEY_BIN:-}" ] || PARLEY_BIN=$(bash .ci/build)/parley
    use_program "$PARLEY_BIN"
    inputs=$(shared_inputs | checksum)
    for name in "${chosen[@]}"; do
        own=$inputs-$(checksum <"Tests/EndToEnd/$name.sh")
        if [ $# = 0 ] && [ "$(outcome_of "$name")" = passed ] && grep -qsx "$own" "$(log_of "$name").inputs"; then
            echo "-- $name has already passed"
            continue
        fi
        rm -f "$(log_of "$name").result"
        echo "$own" >"$(log_of "$name").inputs"
        if ! install_needs "$name" 8<&-; then
            record_failure "$name: its packages or tools could not be installed"
        elif grep -qxF "$name" <<<"$(scripts_of extended)"; then
            together+=("$name")
        elif grep -qxF "$name" <<<"$(scripts_of background)"; then
            background+=("$name")
        elif grep -qx quiet <<<"$(needs_of "$name")"; then
            quiet+=("$name")
        else
            alone+=("$name")
        fi
    done
    start_background "${background[@]}"
    job=$!
    run_parallel "${together[@]}"
    run_alone "${alone[@]}"
    for name in "${background[@]}"; do await "$job" "$name"; done
    run_alone "${quiet[@]}"
    print_durations "${chosen[@]}"
    report
    [ $# -gt 0 ] || touch "$logs/complete"
}
