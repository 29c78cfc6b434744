#!/usr/bin/env bash
# A namespace of release 0.5.0 with 48 shards is packed, spread over 12 nodes, divided and gathered again, under load and
# with kills; see production/shard_lifecycle. OLD_BIN is that release. Arguments go to pytest.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/releases-lib.sh
. "$(dirname "$0")/releases-lib.sh"
# The last release in which each shard is a Raft group.
RELEASE=4e1e1e2

if [ -z "${OLD_BIN:-}" ]; then
    OLD_BIN=$WORK/old-parley
    install_release "$RELEASE" "$OLD_BIN"
fi
export OLD_BIN PARLEY_BIN PORT
ulimit -n "$(ulimit -Hn)"
directory=$(dirname "$0")/production
check "nothing is lost" /usr/bin/python3 -B "$directory/run.py" shard-lifecycle "$directory/shard_lifecycle" --capture=no "$@"
