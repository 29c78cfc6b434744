#!/usr/bin/env bash
# The life of a Helm release with the default values, and the move of an open release to a secret.
# shellcheck source=helm-lib.sh
. "$(dirname "$0")/helm-lib.sh"
start_control_plane
start_pod_runner
secret() { kubectl get secret parley-secret -o 'jsonpath={.data.secret}'; }
anonymous_code() { via_service -k "$1://$RELEASE:7070/kv/greeting" | jq -r .code; }

install_chart
check "the command line in a pod needs no options" quietly in_pod 1 parley put greeting hello
expect_cluster "installation" 3
check "an anonymous client is rejected" within 60 prints unauthenticated anonymous_code https
first=$(secret)
upgrade --set replicas=4
expect_cluster "scaling up" 4
upgrade --set replicas=3
expect_cluster "scaling down" 3
lose_volume 0
expect_cluster "a pod loses its volume" 3
check "a rendering without lookup cannot replace the secret" fails_with immutable \
    kubectl replace -f <(helm template parley "$CHART" --show-only templates/secret.yaml)
check "the release cannot be opened" fails_with "fixed after installation" upgrade --set allowInsecure=true
quietly helm uninstall parley
within 120 prints 0/0 ready_pods
install_chart
expect_cluster "a reinstalled release finds its data" 3
same "and still has the first secret" "$first" "$(secret)"
check "no log has the secret or a token" omits 'parley-secret-[0-9]|parley-[[:alnum:]]+-[[:alnum:]]{32}' cat "$WORK"/logs/*
quietly helm uninstall parley

RELEASE=parley-open
install_chart --set allowInsecure=true
quietly in_pod 0 parley put greeting hello
check "an open release does not take the defaults" fails_with "set allowInsecure=true" upgrade --set allowInsecure=false
"$PARLEY_BIN" secret | quietly kubectl create secret generic own --from-file secret=/dev/stdin
upgrade --set secret.name=own --wait
check "with a secret, it still serves its clients" within 60 prints hello via_service "http://$RELEASE:7070/kv/greeting"
upgrade --set allowInsecure=false --wait
expect_cluster "it is secured with its data" 3
same "and rejects those clients" "encryption_needed unauthenticated" "$(anonymous_code http) $(anonymous_code https)"
lose_volume 1
expect_cluster "a pod loses its volume afterwards" 3
