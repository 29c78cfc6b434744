#!/usr/bin/env bash
# The slower tests on the production fixture, and the fixture's own tests.
# Arguments go to pytest. Debian's python3-pytest installs it only for /usr/bin/python3.
directory=$(dirname "$0")/production
exec /usr/bin/python3 "$directory/run.py" production-extended "$directory/extended" "$@"
