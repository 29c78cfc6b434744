#!/usr/bin/env bash
# Runs scripts for all APIs on nodes with 4 threads under ThreadSanitizer. SANITIZED_BIN saves the build.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
scripts=$(cd "$(dirname "$0")" && pwd)
if [ -z "${SANITIZED_BIN:-}" ]; then
    swift build --package-path "$scripts/../.." --scratch-path "$scripts/../../.build-sanitized" --sanitize thread \
        --product parley
    SANITIZED_BIN=$scripts/../../.build-sanitized/debug/parley
fi
mkdir "$WORK/reports"
export PARLEY_BIN=$SANITIZED_BIN PORT PARLEY_THREADS=4 TSAN_OPTIONS="log_path=$WORK/reports/race exitcode=0"
for script in smoke etcd consul slow-clients; do check "$script passes" bash "$scripts/$script.sh"; done
no_output "ThreadSanitizer reports nothing" find "$WORK/reports" -type f -exec head -n 80 {} +
