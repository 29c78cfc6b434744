# shellcheck shell=bash
# Enables authentication unless the pods have done so, and verifies the Secret's password.

if ! is_serving 600; then
    echo "cannot enable authentication: no node is ready at $SERVICE_URL, or the certificate lacks that name" >&2
    exit 1
fi
enable_auth
