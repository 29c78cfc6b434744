#!/bin/sh
# Runs parley with the defaults that a container needs.
set -eu
# Only a single node gets a default name, because the members of a cluster must not share one.
if [ "${1:-}" = serve ] && [ -z "${PARLEY_CLUSTER:-}${PARLEY_JOIN:-}" ]; then
    case "$* " in
    *' --cluster'[\ =]* | *' --join'[\ =]*) ;;
    *) export PARLEY_NAME="${PARLEY_NAME:-n1}" ;;
    esac
elif [ "${1:-}" = dev ]; then
    # Published ports do not reach the loopback interface.
    set -- "$@" --all-interfaces
fi
# PID 1 must reap orphans, and receives only the signals that it handles.
exec tini -s -- parley "$@"
