#!/usr/bin/env bash
# A Helm release lets service accounts log in. The API server shows its keys only to the nodes' own tokens.
# shellcheck source=helm-lib.sh
. "$(dirname "$0")/helm-lib.sh"
start_control_plane
start_pod_runner
quietly kubectl create secret generic root --from-literal password=correct-horse
for account in app batch; do quietly kubectl create serviceaccount $account; done

cat >"$WORK/values.yaml" <<'END'
replicas: 1
auth:
  secretName: root
  kubernetes:
    enabled: true
    url: https://192.0.2.1:6443
    aliases: [https://127.0.0.1:6443]
    bindings:
      app: {serviceAccount: "test:app", user: payments}
      batch: {serviceAccount: "test:b*", user: reports, ttl: 10m}
END
user_of() { # user_of ACCOUNT [AUDIENCE]; the pod's user can open only a pipe of its own
    kubectl create token "$1" --audience "${2:-parley}" |
        in_pod 0 sh -c 'cat | parley auth --identity-file /dev/stdin' | jq -er .user
}

install_chart -f "$WORK/values.yaml"
same "a service account logs in" payments "$(user_of app)"
same "also by a prefix" reports "$(user_of batch)"
check "another account does not" fails_with binding user_of default
check "nor a token for another audience" fails_with audience user_of app other

quietly in_pod 0 parley binding set own --issuer kubernetes --claim sub=system:serviceaccount:test:default --user reports
sed -i /batch/d "$WORK/values.yaml"
quietly helm upgrade "$RELEASE" "$CHART" -f "$WORK/values.yaml"
check "an upgrade deletes a binding that has left the values" fails_with binding user_of batch
same "and keeps the others" "payments reports" "$(user_of app) $(user_of default)"

quietly kubectl delete serviceaccount app
quietly kubectl create serviceaccount app
check "a later account of the same name does not inherit the binding" fails_with "earlier service account" user_of app
uid=$(kubectl get serviceaccount app -o 'jsonpath={.metadata.uid}')
quietly helm upgrade "$RELEASE" "$CHART" -f "$WORK/values.yaml" --set "auth.kubernetes.bindings.app.uid=$uid"
same "unless the values name its UID" payments "$(user_of app)"
