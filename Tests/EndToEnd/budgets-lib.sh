# shellcheck shell=bash
# Helpers for the tests of a node's memory, disk and descriptor budgets.
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
head -c 100000 /dev/urandom >"$WORK/value"

succeeds() { [[ $(status "$@") == 20? ]]; }
writes() { succeeds -X PUT "$(url 1)${1:-}/kv/probe" -d 1; } # writes [/ns/NAME]
is_settled() { [ "$(get "$(url 1)/ns/$1" | jq -r .state)" = ready ]; }
create() { # create NAME SHARDS
    within 30 succeeds -X PUT "$(url 1)/ns/$1" --json "{\"shards\":$2}"
    within 90 is_settled "$1"
}
# load PATH COUNT: writes 100 kB to each of so many keys, and prints the number of rejections.
load() {
    curl -s -m 15 -X PUT "$(url 1)$1-[1-$2]" --data-binary "@$WORK/value" -o "$WORK/answer" -w '%{http_code}\n' |
        awk '$1 !~ /^20/ {count++} END {print count + 0}'
}
# fill PREFIX: adds keys until all writes have been rejected for a while, and prints the error code.
fill() {
    local round rejected=0
    for ((round = 0; round < 200 && rejected < 4; round++)); do
        if [ "$(load "$1/kv/fill/$round" 30)" = 30 ]; then rejected=$((rejected + 1)); sleep 0.5; else rejected=0; fi
    done
    jq -r .code "$WORK/answer"
}
reports() { # reports CODE PATTERN: the doctor has such a finding
    get "$(url 1)/doctor" | jq -e --arg code "$1" --arg pattern "$2" \
        'any(.findings[]; .code == $code and (tostring | test($pattern)))' >/dev/null
}
