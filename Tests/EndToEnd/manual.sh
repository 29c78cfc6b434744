#!/usr/bin/env bash
# The README and the manual's pages, or those that are named: their commands are pasted, in order, into one shell beside a
# cluster. What stands behind a command, after two blanks and "#", has to be in its answer; "…" is anything. Without such
# a comment the answer must not be a problem. Blocks right below an HTML comment are not run. SHOW=1 prints the answers.
# Lines that start with "#> " are the whole output of the command before them, apart from the width of white space.
# OWN_CLUSTER=1 starts no nodes, for pages that run `parley dev`. The examples of other pages than those in PAGES need outside programs.
# SECURED=tls runs them over TLS. SECURED=auth also enables authentication: a comment "<!-- Permissions: `GRANT` ... -->" is then
# all that the user may do, up to the next one; the block below it is run. See manual-secured.sh.
. "$(dirname "$0")/lib.sh"
SECURED=${SECURED:-}
[ -z "$SECURED" ] || . "$(dirname "$0")/secured.sh"
ROOT=$(cd "$(dirname "$0")/../.." && pwd)
MANUAL=Sources/Manual
PAGES=("$@")
[ $# -gt 0 ] || PAGES=(README.md "$MANUAL"/{Keys,Guarantees,Locks,Tasks,Topics,Services,Messages,Clients,WriteAClient,Operations,Performance,Membership,Backups,Recovery,Namespaces,Shards,Memory,Overload,Testing,Upgrades,Consistency,Troubleshooting,Encryption}.md)
[ $# -gt 0 ] || [ "$SECURED" = auth ] || PAGES+=("$MANUAL/Security.md")

# commands PAGE: the lines of its shell blocks, each with its number, and with this test's ports
commands() {
    awk '/^```/ { inside = !inside && /^```sh$/ && last !~ /^<!--/; last = ""; next }
        sub(/^<!-- Permissions: /, "Permissions: ") || inside || /^Permissions: / { print NR "\t" $0 }
        !inside && NF { last = $0 }' "$ROOT/$1" |
        sed "s/127\.0\.0\.1:7071/127.0.0.1:$PORT/g; s/127\.0\.0\.1:7072/127.0.0.1:$((PORT + 1))/g; s/127\.0\.0\.1:7073/127.0.0.1:$((PORT + 2))/g" |
        sed "s/\tparley dev /&--port $PORT /" |
        sed "${SECURED:+s,http://127,https://127,g}"
}
squeeze() { tr -s ' \t' ' ' <<<"$1" | sed 's/^ //; s/ $//'; }
fits() { # fits WANTED FILE: the file has the parts of the text in their order; without a text, no problem
    local part rest
    { rest=$(<"$2"); } 2>/dev/null # bash warns of zero bytes
    [ -n "$1" ] || { [[ $rest != *'"type":"/problems/'* ]]; return; }
    if [[ $1 == $'\n'* ]]; then # from "#> " lines
        part=$(squeeze "${1:1}" | sed 's/[][*?\\]/\\&/g; s/…/*/g')
        [[ $(squeeze "$rest") == $part ]]
        return
    fi
    while IFS= read -r part; do
        [[ $rest == *"$part"* ]] || return 1
        rest=${rest#*"$part"}
    done <<<"${1//…/$'\n'}"
}
failure() { bad "$1: $2: wanted '$3', got '$(head -c 400 "$4" | tr -d '\0')'"; }
# paste PLACE COMMAND WANTED: what only reads is asked again for a while, because news take their time
paste() {
    local place=$1 command=$2 wanted=$3 answer="$WORK/answers/$1" code until=$((SECONDS + 10))
    while :; do
        code=0
        eval "$command" >"$answer" 2>&1 </dev/null || code=$?
        case $command in
            *'&') background+=("$place" "$command" "$wanted"); sleep 0.2; return ;;
        esac
        [ -z "${SHOW:-}" ] || printf '%s$ %s\n%s\n' "$place" "$command" "$(head -c 2000 "$answer" | tr -d '\0')"
        [ "$code" = 0 ] && fits "$wanted" "$answer" && { passed=$((passed + 1)); return; }
        [[ $command == curl\ * && ! $command =~ \ -X|\ -d|\ --json|\ --data|ack= && $SECONDS -lt $until ]] || break
        sleep 0.1
    done
    failure "$place" "$command (ended with $code)" "$wanted" "$answer"
}
permit() { # permit LINE: the user gets the grants that the line has in backticks, and no others
    local grants
    [ "$SECURED" = auth ] || return 0
    mapfile -t grants < <(grep -oE '`[a-z,]+=[^` ]+`' <<<"$1" | tr -d '`' || true)
    grant reader "${grants[@]}"
    act_as reader
}
run() { # run PAGE: a line that begins with blanks, or is in a here-document up to EOF, belongs to the command before
    local name=${1##*/} number line place= command= wanted= background=() comment='^(.*[^ ])  +# (.*)$'
    permit ''
    while IFS=$'\t' read -r number line; do
        if [[ $command == *"<<'EOF'"* && $command != *$'\nEOF' ]]; then command+=$'\n'$line; continue; fi
        if [[ $line == '#> '* ]]; then wanted+=$'\n'${line:3}; continue; fi
        if [[ $line != ' '* ]]; then
            [ -z "$command" ] || paste "$place" "$command" "$wanted"
            place=${name%.md}:$number command= wanted=
        fi
        if [[ $line == 'Permissions: '* ]]; then permit "$line"; continue; fi
        [[ $line =~ $comment ]] && line=${BASH_REMATCH[1]} wanted=${BASH_REMATCH[2]}
        command+=${command:+$'\n'}$line
    done < <(commands "$1"; echo)
    set -- "${background[@]}"
    while [ $# -gt 0 ]; do
        if within 5 fits "$3" "$WORK/answers/$1"; then passed=$((passed + 1)); else failure "$1" "$2" "$3" "$WORK/answers/$1"; fi
        shift 3
    done
}

if [ -n "$SECURED" ]; then start_secured --enable-faults; elif [ -z "${OWN_CLUSTER:-}" ]; then start_all --enable-faults; wait_ready; fi
[ "$SECURED" != auth ] || enable_authentication
mkdir "$WORK/answers" "$WORK/folder"
printf 'silent\nshow-error\nmax-time = 30\n' >>"$WORK/.curlrc"
export CURL_HOME=$WORK PARLEY_ENDPOINTS PATH="$(dirname "$PARLEY_BIN"):$PATH"
PARLEY_ENDPOINTS=$(endpoints)
(   # in a shell of their own: what they start and wait for is theirs
    cd "$WORK/folder"
    export TMPDIR=$WORK
    trap 'kill $(jobs -p) 2>/dev/null || true' EXIT
    for page in "${PAGES[@]}"; do
        before=$passed
        run "$page"
        check "$page has commands" [ "$passed" -gt "$before" ]
        say "$page: $((passed - before)) answers as shown"
    done
    echo "$passed $failed" >"$WORK/count"
)
read -r passed failed <"$WORK/count"
