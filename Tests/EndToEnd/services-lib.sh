# shellcheck shell=bash
# Helpers for the tests of the service registry. Requests go to the base URL in AT, with the token in TOKEN if it is set.
# shellcheck source=Tests/EndToEnd/lib.sh
declare -F start >/dev/null || . "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
AT=$(url 1)
TARGET=127.0.0.1:$((PORT + 8))

call() { curl -s -m 30 ${TOKEN:+-H "Authorization: Bearer $TOKEN"} -X "$1" "$AT$2" "${@:3}"; }
outcome() { call "$@" | jq -r '.code // .status'; }
# register SERVICE/ID [CHECK [MEMBERS]]: prints the instance's status, or the error code.
register() { outcome PUT "/services/$1" --json "{\"address\":\"127.0.0.1\",\"check\":${2:-null}${3:+,$3}}"; }
is() { [ "$(outcome GET "/services/$1")" = "$2" ]; }
ids() { call GET "/services/$1" | jq -c '[.instances[].id]'; }
index_of() { call GET "/services/$1" | jq -e .index; }
explains() { [[ $(call GET "/services/$1" | jq -r '.checks[0] | .status + " " + .output') == "$2"* ]]; }
finds() { call GET /doctor | jq -e --arg code "$1" 'any(.findings[]; .code == $code)' >/dev/null; }
metric() { call GET /metrics | awk -v name="$1" '$1 == name { print $2 }'; }
has_registry() { [ "$(outcome DELETE /services/absent/a)" = instance_not_found ]; }
start_target() {
    python3 "$(dirname "$0")/check_target.py" "${TARGET#*:}" "$WORK" >"$WORK/probes" &
    PID[99]=$!
    within 30 curl -s -m 5 "http://$TARGET/"
}
