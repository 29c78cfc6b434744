#!/usr/bin/env bash
# The manual's page on `parley apply`, which needs a cluster without an administrator.
SECURED=tls exec bash "$(dirname "$0")/manual.sh" Sources/Manual/Teams.md
