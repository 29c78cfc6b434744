#!/usr/bin/env bash
# Single sign-on in Chromium against Vault's OIDC provider, on the production fixture. Arguments go to pytest.
directory=$(dirname "$0")/production
tools=$(bash "$directory/../../../.ci/tool" clients) || exit
VAULT_BIN=$tools/bin/vault exec /usr/bin/python3 "$directory/run.py" single-sign-on "$directory/sign_on" "$@"
