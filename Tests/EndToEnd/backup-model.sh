#!/usr/bin/env bash
# The property test of backups, retention and selection with 1,000 seeds. .ci/run tries eight.
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=checks.sh
source Tests/EndToEnd/checks.sh
# shellcheck source=../../.ci/lib.sh
source .ci/lib.sh

export OMITTED_TARGETS=$omitted_from_debug_build
debug_build
for first in $(seq 1 100 1000); do
    export BACKUP_SEEDS=$first-$((first + 99))
    # The model has no crashes, and on a disk it would mostly wait for syncs.
    TMPDIR=/dev/shm check "seeds $BACKUP_SEEDS" unit_tests --filter BackupModelTests
done
summary
