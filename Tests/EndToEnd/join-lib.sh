# shellcheck shell=bash
# Nodes with the shortest options, as the manual starts them. Sourced after lib.sh.
# shellcheck source=Tests/EndToEnd/secret-lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/secret-lib.sh"
cd "$WORK" || exit
parley() { "$PARLEY_BIN" "$@"; }
run() { # run NODE FLAG...
    "$PARLEY_BIN" serve --name "n$1" --data-dir "n$1" "${@:2}" </dev/null >>"n$1.log" 2>&1 &
    PID[$1]=$!
}
run_voter() { run "$1" --secret-file secret --cluster "n1=$(address 1),n2=$(address 2),n3=$(address 3)"; }
run_host() { run "$1" --listen "$(address "$1")" --join "$(address "$2")" "${@:3}"; } # run_host NODE SEED FLAG...
# refuses PATTERN NAME NODE FLAG...: the node, in the directory and on the port of NODE, ends with this error
refuses() {
    says "$1" timeout 40 "$PARLEY_BIN" serve --name "$2" --data-dir "n$3" --listen "$(address "$3")" "${@:4}"
}
member() { parley members --json | jq -r --arg name "$1" ".items[] | select(.name == \$name) | .$2"; }
names() { parley members --json | jq -r '[.items[].name] | sort | join(" ")'; }
has_names() { [ "$(names)" = "$1" ]; }
key_request() { jq -n --arg key "$(openssl pkey -in "$1" -pubout)" '{public_key: $key}'; }
