# shellcheck shell=bash
# Assertions for the end-to-end tests. lib.sh sources this file; a script that starts no nodes sources it directly.
# .ci/lib.sh reads the "FAILED", "SKIPPED" and summary lines, so keep their format.
TEST=$(basename "$0" .sh)
passed=0 failed=0 skipped=0

say() { printf '%s: %s\n' "$TEST" "$*"; }
ok() { passed=$((passed + 1)); say "ok: $*"; }
bad() { failed=$((failed + 1)); say "FAILED: $*"; }

# skip REASON: records checks that can't run on this machine. CI accepts only the skips in .ci/expected-skips.
skip() { skipped=$((skipped + 1)); say "SKIPPED: ${1:?skip needs a reason}"; }

# check NAME COMMAND...: the command must succeed.
check() {
    local name=$1
    shift
    if [ $# -gt 0 ] && "$@"; then ok "$name"; else bad "$name"; fi
}

# same NAME EXPECTED ACTUAL. An empty expectation is an error: it would match the output of a command that failed.
same() {
    if [ -z "$2" ]; then
        bad "$1: the expected value is empty; use no_output"
    elif [ "$2" = "$3" ]; then
        ok "$1"
    else
        bad "$1: wanted '$2', got '$3'"
    fi
}

# no_output NAME COMMAND...: the command must succeed and write nothing but newlines to standard output.
no_output() {
    local name=$1 output code=0
    output=$("${2:?no_output needs a command}" "${@:3}") || code=$?
    if [ "$code" != 0 ]; then
        bad "$name: '${*:2}' exited with $code"
    elif [ -n "$output" ]; then
        bad "$name: wanted no output, got '${output:0:2000}'"
    else
        ok "$name"
    fi
}

# The following are conditions for `check` and `within`. Use them instead of `!`, `!=` or a count of 0, all of which a
# command that failed satisfies, too.

# omits PATTERN COMMAND...: the command succeeds and prints something, but no match of the extended regular expression.
omits() {
    local output
    output=$("${@:2}") && [ -n "$output" ] && no_match -E -- "$1" <<<"$output"
}

# says PATTERN COMMAND...: the command's output or its errors match the extended regular expression, even if it fails.
says() { grep -qE -- "$1" <<<"$("${@:2}" 2>&1 || true)"; }

# no_match GREP_ARGUMENT...: grep can read all its input, and finds nothing.
no_match() { exits_with 1 grep -a -m 3 "$@"; }

# exits_with CODE COMMAND...
exits_with() {
    local code=0
    "${@:2}" || code=$?
    [ "$code" = "$1" ] || { say "$2 exited with $code instead of $1"; return 1; }
}

# Nothing, jq's null and curl's status 000 are what a failed request leaves.
is_value() { [ -n "$1" ] && [ "$1" != null ] && [ "$1" != 000 ]; }
differs() { is_value "$1" && is_value "$2" && [ "$1" != "$2" ]; }
equals() { is_value "$1" && [ "$1" = "$2" ]; }

# json_holds JQ_ARGUMENT...: like `jq -e`, which in version 1.6 succeeds on empty input.
json_holds() {
    local output
    output=$(jq -e "$@") && [ -n "$output" ]
}

# Prints the counts. Fails if a check failed, or if the script neither checked nor skipped anything.
summary() {
    [ $((passed + failed + skipped)) -gt 0 ] || bad "the script ran no checks"
    echo "$passed passed, $failed failed, $skipped skipped"
    [ "$failed" = 0 ]
}
