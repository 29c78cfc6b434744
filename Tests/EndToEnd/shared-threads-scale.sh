#!/usr/bin/env bash
# shared-threads.sh with 200 replicas.
REPLICAS=200
# shellcheck source=Tests/EndToEnd/shared-threads.sh
. "$(dirname "$0")/shared-threads.sh"
