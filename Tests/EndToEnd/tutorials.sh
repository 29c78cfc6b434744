#!/usr/bin/env bash
# Runs both tutorials and compares their output. Each starts and stops its own `parley dev`.
set -euo pipefail
OWN_CLUSTER=1 exec bash "$(dirname "$0")/manual.sh" Sources/Manual/{Tutorial,Algorithms}.md
