#!/usr/bin/env bash
# The upgrades with the programs of all releases. Those that are absent are built from the git history.
export BUILD_RELEASES=1
bash "$(dirname "$0")/compat.sh" && exec bash "$(dirname "$0")/older-peers.sh"
