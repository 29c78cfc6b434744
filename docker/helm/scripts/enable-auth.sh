# shellcheck shell=bash
# Creates the user root and enables authentication. Safe to repeat.

if ! is_serving 600; then
    echo "cannot enable authentication: no node is ready at $SERVICE_URL, or the certificate lacks that name" >&2
    exit 1
fi
if ! log_in 30s; then
    if ! token=$(parley auth bootstrap --password <"$PASSWORD_FILE"); then
        echo "cannot log in as root, or create that user, with the password in the Secret" >&2
        exit 1
    fi
    # Nothing needs the permanent token that the bootstrap returns.
    PARLEY_AUTH_TOKEN=$token parley logout
    log_in 30s
fi
parley auth enable
