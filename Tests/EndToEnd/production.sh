#!/usr/bin/env bash
# The quick tests on the production fixture; see production/README.md.
# Arguments go to pytest. Debian's python3-pytest installs it only for /usr/bin/python3.
directory=$(dirname "$0")/production
exec /usr/bin/python3 "$directory/run.py" production "$directory/gate" "$@"
