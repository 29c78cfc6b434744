# shellcheck shell=bash
# Verifies the secret or the password, and enables authentication again if it was disabled after the pods started.

if ! is_serving 600; then
    echo "cannot enable authentication: no node is ready at $SERVICE_URL, or the certificate lacks that name" >&2
    exit 1
fi
# During an upgrade, the first new pod creates the user. The pause stays below the limit on wrong passwords.
deadline=$((SECONDS + 200))
while ((SECONDS < deadline)) && get /cluster 0 >/dev/null 2>&1 && ! log_in 30s; do sleep 7; done
if ! log_in 30s; then
    echo "cannot log in as root with the secret or the password in the Secret" >&2
    exit 1
fi
parley auth enable

if [ -n "${ISSUER_URL:-}" ]; then
    read -ra aliases <<<"${ISSUER_ALIASES:-}"
    parley issuer set kubernetes --url "$ISSUER_URL" --audience "$ISSUER_AUDIENCE" "${aliases[@]/#/--alias=}" \
        --issuer-ca /run/parley/kubernetes/ca.crt
fi

# The prefix marks the bindings that the chart may delete.
wanted=' '
while read -r name account user ttl uid && [ -n "$name" ]; do
    parley user show "$user" >/dev/null 2>&1 || parley user set "$user"
    parley binding set "helm-$name" --issuer kubernetes --claim "sub=system:serviceaccount:$account" --user "$user" --ttl "$ttl" \
        ${uid:+"--claim=/kubernetes.io/serviceaccount/uid=$uid"}
    wanted+="helm-$name "
done <<<"${BINDINGS:-}"
existing=$(parley binding list --json)
for name in $({ grep -o '"name":"helm-[^"]*"' || true; } <<<"$existing" | cut -d '"' -f 4); do
    [[ $wanted == *" $name "* ]] || parley binding remove "$name"
done
