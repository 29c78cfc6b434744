#!/usr/bin/env bash
# snapshot-room.sh for a namespace, whose replica closes to make room and is loaded again on another thread.
NAMESPACE=big exec bash "$(dirname "$0")/snapshot-room.sh"
