#!/usr/bin/env bash
# The pause of a shard that moves, and the cost of a count over 48 shards, on the production fixture.
# MOVE_MIB lists the sizes of the shard; the nodes together need about ten times as much memory. Arguments go to pytest.
directory=$(dirname "$0")/production
exec /usr/bin/python3 "$directory/run.py" shard-targets "$directory/shard_targets" --capture=no "$@"
