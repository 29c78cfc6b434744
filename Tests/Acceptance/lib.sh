# shellcheck shell=bash
# Helpers of the acceptance suites. They know nothing of Parley, so that a suite also runs against etcd or Consul.
# A suite defines `stop NAME` for its processes in `pid`.
set -u
export no_proxy='*' NO_PROXY='*'
passed=0
failed=0
declare -A pid=()

begin() { # begin PROGRAM...: requires these programs, and creates the temporary directory T
    local program
    for program; do
        command -v "$program" >/dev/null || { echo "$program is not on PATH" >&2; exit 2; }
    done
    T=$(mktemp -d) || exit
    trap 'finish $?' EXIT
    trap 'exit 130' INT TERM
}

finish() { # finish EXIT_CODE
    local name
    [ "$1" = 0 ] || [ "$failed" != 0 ] || check "the suite runs to its end" false
    for name in "${!pid[@]}"; do stop "$name"; done
    if [ "$failed" = 0 ] && [ -z "${KEEP:-}" ]; then rm -rf "$T"; else echo "logs: $T"; fi
    echo "$passed passed, $failed failed"
    exit $((failed > 0))
}

check() { # check TITLE COMMAND...: shows the end of the command's output if it fails
    local TITLE=$1
    if "${@:2}" >"$T/output" 2>&1 </dev/null; then
        passed=$((passed + 1))
        echo "ok   $TITLE"
    else
        failed=$((failed + 1))
        echo "FAIL $TITLE"
        tail -n 4 "$T/output" | cut -c1-400 | sed 's/^/       /'
        return 1
    fi
}

# same ACTUAL EXPECTED. Two empty values do not count, because two failed commands leave them.
same() { [[ -n $2 && $1 == "$2" ]] || { echo "found '$1', wanted '$2'"; return 1; }; }
has() { grep -qE -- "$2" <<<"$1" || { echo "no '$2' in: ${1:0:350}"; return 1; }; } # has TEXT PATTERN
no_match() { grep -hE -- "$@"; [ $? = 1 ]; } # no_match PATTERN FILE...

within() { # within SECONDS COMMAND...
    local deadline=$((SECONDS + $1))
    until "${@:2}"; do
        [ "$SECONDS" -lt "$deadline" ] || return 1
        sleep 0.3
    done
}
