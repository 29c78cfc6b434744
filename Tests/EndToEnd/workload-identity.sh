#!/usr/bin/env bash
# Clients with identity files on the production fixture, in a network namespace. Arguments go to pytest.
# CLIENTS (default 1000) log in with the tokens of a real kube-apiserver, which is in the directory KUBERNETES.
directory=$(dirname "$0")/production
KUBERNETES=${KUBERNETES:-$(bash "$directory/../../../.ci/tool" kubernetes)/bin} || exit
export KUBERNETES
ulimit -n "$(ulimit -Hn)"
exec unshare --net sh -c 'ip link set lo up && exec "$@"' isolated \
    /usr/bin/python3 "$directory/run.py" workload-identity "$directory/workloads" --capture=no "$@"
