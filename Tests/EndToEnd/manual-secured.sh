#!/usr/bin/env bash
# The manual's examples on a cluster with TLS and authentication, with only the permissions that each page names.
# Then those of the OpenAPI document, with the permission of each operation.
set -euo pipefail
runner=$(dirname "$0")/manual.sh
SECURED=auth bash "$runner"
# This page enables authentication itself.
SECURED=tls bash "$runner" Sources/Manual/Security.md
SECURED=auth bash "$(dirname "$0")/examples.sh"
