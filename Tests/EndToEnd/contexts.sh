#!/usr/bin/env bash
# A context keeps a cluster's connection and login, and its token goes nowhere else.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/secured.sh
. "$(dirname "$0")/secured.sh"
NODES=1
start_secured --log-level info
authority=$PARLEY_CA
unset PARLEY_CA
parley() { "$PARLEY_BIN" "$@"; }
user() { parley "$@" auth show | jq -r .user; }

parley context create prod --endpoints "$(url 1)" --ca "$authority"
parley context create down --endpoints "$(url 9)"
parley context use prod
parley auth bootstrap
parley auth enable
parley user create ann --role admin --password <<<'a long password'
parley login ann <<<'a long password'
same "a login is stored in the context" ann "$(user)"
same "a child command inherits it" ann "$(parley lock l -- env XDG_CONFIG_HOME="$WORK/none" "$PARLEY_BIN" auth show | jq -r .user)"
check "other endpoints do not get the token" exits_with 1 parley get k --endpoints "$(url 1)" --ca "$authority"
check "nor do those in a variable" exits_with 1 env PARLEY_ENDPOINTS="$(url 1)" "$PARLEY_BIN" get k --ca "$authority"
parley logout
check "a second logout revokes nothing" exits_with 1 parley logout
parley lock l -- "$PARLEY_BIN" login ann <<<'a long password' >/dev/null
same "the first administrator's token has survived" root "$(user)"
parley context use down
same "a named context overrides the variables" root "$(PARLEY_ENDPOINTS=$(url 9) PARLEY_AUTH_TOKEN=x user --context prod)"
same "and reaches a child command" root "$(parley --context prod lock l -- "$PARLEY_BIN" auth show | jq -r .user)"
check "an unknown context is an error" exits_with 2 parley get k --context prd
check "and so is a path" exits_with 2 parley context delete ../contexts/prod
parley context delete prod
check "deleting keeps that token" test -s "$XDG_CONFIG_HOME"/parley/deleted-prod-*/bootstrap.token
no_output "only the owner can read the files" find "$XDG_CONFIG_HOME" -perm /077
