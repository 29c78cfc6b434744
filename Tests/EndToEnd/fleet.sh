#!/usr/bin/env bash
# Half-working, distant and replaced nodes on the production fixture, in a network namespace. Arguments go to pytest.
directory=$(dirname "$0")/production
exec unshare --net sh -c 'ip link set lo up && exec "$@"' isolated \
    /usr/bin/python3 "$directory/run.py" fleet "$directory/fleet" --capture=no "$@"
