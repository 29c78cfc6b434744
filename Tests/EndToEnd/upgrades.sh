#!/usr/bin/env bash
# compat.sh with every rolling upgrade: releases whose programs are absent are built from the git history.
BUILD_RELEASES=1 exec bash "$(dirname "$0")/compat.sh"
