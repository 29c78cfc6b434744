#!/usr/bin/env bash
# Tests the assertions in checks.sh and the runner in .ci, on a copy with tiny scripts and a fake `swift`.
# shellcheck disable=SC2016 # the scripts under test expand their own variables
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
root=$(cd "$(dirname "$0")/../.." && pwd)
copy=$WORK/repository
mkdir -p "$copy"/{.ci,Tests/EndToEnd,.build/debug,.build-release/bin} "$WORK/bin"
cp "$root"/.ci/{cache.sh,lib.sh,suites.sh,run,test,integration,extended,benchmarks} "$copy/.ci"
cp "$root"/Tests/EndToEnd/{lib,checks}.sh "$copy/Tests/EndToEnd"
cp "$root/README.md" "$copy"
cd "$copy"
touch .ci/{setup,lint,expected-skips}
echo 'swift build >&2 && echo .build-release/bin' >.ci/build
echo '[ "$1" != missing ] && echo "$PWD"' >.ci/tool
install /dev/null .build/debug/parley
install /dev/null .build-release/bin/parley
install /dev/stdin "$WORK/bin/swift" <<'SWIFT'
#!/bin/sh
[ "$1" != test ] || echo "${UNIT_OUTPUT-✔ Test run with 3 tests in 1 suite passed after 0.1 seconds.}"
[ "$1" != build ] || echo "warnings as errors: ${WARNINGS_AS_ERRORS:-0}"
[ "$1" != "${FAILING:-}" ]
SWIFT
export PATH=$WORK/bin:$PATH TMPDIR=$WORK
unset CI GITHUB_ACTIONS PARLEY_BIN WARNINGS_AS_ERRORS

printf 'helper %s\n' lib checks >.ci/stages
script() { # script STAGE NAME BODY
    printf '. "$(dirname "$0")/lib.sh"\n%s\n' "$3" >"Tests/EndToEnd/$2.sh"
    grep -qx "$1 $2" .ci/stages || echo "$1 $2" >>.ci/stages
}
# expect NAME EXIT_CODE TEXT COMMAND...: the command exits with the code, and its output contains the text.
expect() {
    local code=0
    "${@:4}" >"$WORK/output" 2>&1 || code=$?
    if [ "$code" = "$2" ] && grep -qF -- "$3" "$WORK/output"; then ok "$1"; else
        bad "$1: wanted exit code $2 and '$3', got $code:"
        sed 's/^/    /' "$WORK/output"
    fi
}
directly() { script parallel sample "$1" && bash Tests/EndToEnd/sample.sh; }
by_runner() { script parallel sample "$1" && bash .ci/integration sample; }
in_ci() { CI=true "$@"; }

expect "equal values pass" 0 "1 passed, 0 failed" directly 'same x 1 1'
expect "different values fail" 1 "wanted '1', got '2'" directly 'same x 1 2'
expect "an empty expectation fails" 1 "use no_output" directly 'same x "" "$(false)"'
expect "a check without a command fails" 1 "0 passed, 1 failed" directly 'check x'
expect "no_output passes for a silent command" 0 "1 passed" directly 'no_output x true'
expect "but not if it prints" 1 "got 'text'" directly 'no_output x echo text'
expect "nor if it fails" 1 "exited with 1" directly 'no_output x false'
expect "nor if a part of its pipeline fails" 1 "exited with 1" directly 'f() { false | cat; }; no_output x f'
expect "the conditions pass" 0 "6 passed, 0 failed" directly 'check x omits b echo a; check x no_match b <<<a
    check x exits_with 1 false; check x differs 1 2; check x equals 1 1; check x json_holds . <<<1'
expect "but not if they are false" 1 "0 passed, 6 failed" directly 'check x omits a echo a; check x no_match a <<<a
    check x exits_with 1 true; check x differs 1 1; check x equals 1 2; check x json_holds . <<<false'
expect "nor if their command failed" 1 "0 passed, 9 failed" directly 'check x omits b sh -c "echo a; exit 1"
    check x omits b true; check x no_match b missing; check x exits_with 1 ./missing; check x differs 1 ""
    check x differs null 1; check x differs 200 000; check x equals "" ""; check x json_holds . </dev/null'
expect "a script without checks fails" 1 "ran no checks" directly true
expect "a skip is counted" 0 "0 passed, 0 failed, 1 skipped" directly 'skip "needs a tool"'

expect "the runner sees a failure in a subshell" 1 "sample: a check failed" by_runner 'ok x; (bad y)'
expect "and a script that exits without a summary" 1 "sample: it ran no checks" by_runner 'trap - EXIT'
# A subshell can't wait for the runner, like a shell that has forgotten its pid.
forgotten() {
    script parallel sample "$1" && bash -c '. .ci/lib.sh; start_script buffered sample; wait; (await $! sample); report'
}
expect "a result outlives its runner's pid" 0 "== 0 failed" forgotten 'ok x'
expect "and so does a failure" 1 "FAILED: sample" forgotten 'bad x'
expect "a killed runner fails" 1 "its runner exited" by_runner 'ok x; kill -9 "$(cut -d" " -f4 /proc/$PPID/stat)"'
expect "scripts can handle SIGINT" 0 "1 passed" by_runner 'trap "ok x" INT; kill -INT $$'
expect "the runner lists a skip" 0 "UNEXPECTED: sample: needs a tool" by_runner 'skip "needs a tool"'
expect "which fails in CI" 1 "not in .ci/expected-skips" in_ci by_runner 'ok x; (skip "needs a tool")'
echo 'no-shared sample: needs a *' >.ci/expected-skips
expect "unless it is expected" 0 "expected:   sample: needs a tool" in_ci by_runner 'skip "needs a tool"'
mkdir ../shared
expect "on this machine" 1 "UNEXPECTED" in_ci by_runner 'skip "needs a tool"'
expect "an unknown script is an error" 2 "no script 'other'" bash .ci/integration other

script parallel sample 'ok x'
script smoke quick 'ok x'
expect "the quick tests pass" 0 "-- quick ended" bash .ci/test
check "and tolerate warnings" grep -qx "warnings as errors: 0" "$WORK/output"
expect "but not if the build fails" 1 "FAILED: debug build" env FAILING=build bash .ci/test
expect "nor if a unit test fails" 1 "FAILED: unit tests" env FAILING=test bash .ci/test
expect "nor if no unit test runs" 1 "no test run" env UNIT_OUTPUT='✔ Test run with 0 tests in 0 suites passed' bash .ci/test
expect "nor if one is skipped in CI" 1 'UNEXPECTED: unit tests: "a" skipped' \
    in_ci env UNIT_OUTPUT=$'➜ Test "a" skipped: "no data"\n✔ Test run with 3 tests in 1 suite passed' bash .ci/test
touch Tests/EndToEnd/forgotten.sh
expect "nor if a script is in no stage" 1 "forgotten.sh is in no stage" bash .ci/test
rm Tests/EndToEnd/forgotten.sh

# Each script leaves a line when it starts and when it ends.
for name in first second; do script alone "$name" 'echo "$TEST" >>order; sleep 0.2; echo "$TEST" >>order; ok x'; done
for name in a b c d; do script parallel "$name" 'echo later >>order; ok x'; done
script simulation simulate 'echo later >>order; ok x'
script extended long 'ok x'
expect "the whole run passes" 0 "== 0 failed" bash .ci/run
same "with no warnings in any build" "warnings as errors: 1" "$(grep '^warnings' "$WORK/output" | sort -u)"
same "and timed scripts run alone" "first first second second later later later later later" "$(xargs <order)"

script extended flaky 'check x [ -e ../repaired ]'
script exclusive timed 'readlink /proc/self/ns/net >../network; ok x'
script benchmark speed 'ok x'
started() { sed -nE 's/^-- ([a-z]+) (ended|FAILED).*/\1/p' "$WORK/output" | sort | xargs; }
expect "the complete run lists its outcomes" 1 "failed   flaky" bash .ci/extended
same "it has no benchmark" "flaky long timed" "$(started)"
check "and keeps the logs" grep -q FAILED .build-extended/flaky.log
if unshare --net ip link set lo up 2>/dev/null; then isolation=differs; else isolation=equals; fi
check "a suite has its own network if that is permitted" "$isolation" "$(readlink /proc/self/ns/net)" "$(<../network)"
script exclusive timed 'ok changed'
expect "the next run resumes" 1 "long has already passed" bash .ci/extended
same "with the failed and the changed suites" "flaky timed" "$(started)"
expect "but not with --restart" 1 "-- long ended" bash .ci/extended --restart
touch Package.swift
expect "nor with another manifest" 1 "-- long ended" bash .ci/extended
echo changed >.build-release/bin/parley
touch ../repaired
expect "nor with another program" 0 "-- long ended" bash .ci/extended
expect "nor after a run that passed" 0 "-- long ended" bash .ci/extended
script background idle 'sleep 1; chrt -p $$ >policy; bad x'
expect "the run waits for a background suite" 1 "failed   idle" bash .ci/extended idle long
check "which has idle priority" grep -q SCHED_IDLE policy
sed -i 's/^exclusive timed$/& 1 quiet/' .ci/stages
expect "a quiet suite runs, too" 1 "passed   timed" bash .ci/extended timed idle
same "but only after it" "idle timed" "$(awk '$1 == "--" { print $2 }' "$WORK/output" | xargs)"
script background idle 'exec flock ../running sleep 60'
for signal in HUP KILL; do
    setsid bash .ci/extended idle >/dev/null 2>&1 &
    within 60 exits_with 1 flock --nonblock ../running true >/dev/null
    kill "-$signal" -- "-$!"
    check "SIG$signal ends the suites, too" flock --wait 30 ../running flock --wait 30 .build-extended true
done
expect "benchmarks have their own command" 0 "passed   speed" bash .ci/benchmarks
sed -i 's/^extended long$/& 1 tool:missing/' .ci/stages
expect "a missing tool is a failure" 1 "long: its packages or tools" bash .ci/extended long

script smoke quick 'bad x'
script alone first 'echo attempt >>attempts; bad x'
script parallel a 'exit 3'
script simulation simulate 'bad x'
expect "failures do not stop the run" 1 "-- d ended" env FAILING=format bash .ci/run
same "and all are listed at its end" "a first quick simulate style the" \
    "$(tail -n 6 "$WORK/output" | sed -nE 's/^FAILED: ([a-z]+).*/\1/p' | LC_ALL=C sort | xargs)"
same "nothing is retried" attempt "$(<attempts)"
