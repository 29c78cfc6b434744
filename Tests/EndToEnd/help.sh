#!/usr/bin/env bash
# The examples of / and /help on a cluster with TLS and authentication, each topic as a user with only the permissions in its
# "Permissions:" line. Lines marked "(admin)" also get admin=cluster. SHOW=1 prints each command's statuses.
# shellcheck disable=SC2016 # the examples are matched as text
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/secured.sh
. "$(dirname "$0")/secured.sh"
start_secured --enable-faults
cd "$WORK"
P=$(url 1)
export PARLEY_ENDPOINTS
PARLEY_ENDPOINTS=$(endpoints)

# Records each response's status. Waits are shortened, and a stream is left after its first moments.
curl() {
    local argument arguments=() is_stream='' wait='^(.*[?&](wait|for))=[0-9]+[smh](.*)$'
    for argument in "$@"; do
        [[ $argument != -N && $argument != -sN ]] || is_stream=1
        [[ ! $argument =~ $wait ]] || argument=${BASH_REMATCH[1]}=100ms${BASH_REMATCH[3]}
        [ "$argument" != zoe ] || argument='zoe:at least 8 bytes'
        arguments+=("$argument")
    done
    : >headers
    if [ -n "$is_stream" ]; then # read it for a moment, and on a busy machine until it has started
        (exec curl -sS -m 10 -D headers "${arguments[@]}") <&0 &
        sleep 0.3
        within 10 test -s headers || true
        kill $! 2>/dev/null || true
        wait $! || true
    else
        command curl -sS -m 10 -D headers "${arguments[@]}" || true
    fi
    awk '/^HTTP/ { status = $2 } END { print status ? status : "000" }' headers >>statuses
}
is_healthy() {
    local i
    for i in $NODES; do [ "$(command curl -s -m 5 "$(url "$i")/cluster" | jq -r .health)" = ok ] || return 1; done
}
parley() {
    local code=0
    if [ "$1" = drill ]; then
        within 20 is_healthy # after the faults before it
        set -- "$@" --for 1s
    fi
    "$PARLEY_BIN" "$@" || code=$?
    # The doctor's exit code reports its findings.
    if [ "$code" = 0 ] || [ "$1" = doctor ]; then echo 200; else echo "exit-$code"; fi >>statuses
}

# commands: the examples in standard input that are for this cluster, one a line, each after "admin" or "user" and a tab
commands() {
    local line role command
    while IFS= read -r line; do
        # A quoted body goes on in the next line.
        while command=${line%%  *} && [[ $command == curl* && ${command//[^\']/} == "'" ]]; do
            read -r command
            line+=$command
        done
        role=user
        [[ $line != *'(admin)'* ]] || role='admin'
        [[ $line =~ ^[A-Z]= || $line != *curl\ * ]] || line=curl\ ${line#*curl }
        line=${line%%  *}
        while IFS= read -r command; do
            case $command in
                *curl\ *'$P'* | A=* | 'parley doctor' | 'parley status' | 'parley drill '*) printf '%s\t%s\n' "$role" "$command" ;;
            esac
        done <<<"${line// ; /$'\n'}"
    done
}

# The examples stand for ids by made-up ones, which get the values of earlier responses here.
token=1 task=t-1 part=0 lease=l-1 generation=1 message=1-1 R=none
with_ids() {
    sed -E "s/(token=|deploy:)(9|51)\b/\1$token/; s/t-7\b/$task/; s,parts/3,parts/$part,; s/l-9\b/$lease/
        s/(generation|token|after)=81[27]/\1=$generation/; s/\bID\b/$message/" <<<"$1"
}
remember_ids() {
    local text
    text=$(tr -d '\0' <output)
    if [[ $1 =~ /claim|/acquire && $text =~ \"token\":([0-9]+) ]]; then token=${BASH_REMATCH[1]}; fi
    if [[ $1 == *tasks/claim* && $text =~ \"id\":\"([^\"]+) ]]; then task=${BASH_REMATCH[1]}; fi
    if [[ $1 == *parts/claim* && $text =~ \"part\":([0-9]+) ]]; then part=${BASH_REMATCH[1]}; fi
    if [[ $1 == */join* && $text =~ \"lease\":\"([^\"]+) ]]; then lease=${BASH_REMATCH[1]}; fi
    if [[ $1 == */join* && $text =~ \"generation\":([0-9]+) ]]; then generation=${BASH_REMATCH[1]}; fi
    if [[ $1 == */messages/* && $text =~ ^\{\"id\":\"([^\"]+) ]]; then message=${BASH_REMATCH[1]}; fi
    # shellcheck disable=SC2034 # an example uses it
    if [[ $text =~ \"receipt\":\"([^\"]+) || $text =~ Parley-Receipt:\ ([^[:space:]]+) ]]; then R=${BASH_REMATCH[1]}; fi
}

# The examples of a topic are no story, so a request may find a resource missing or in another state. Nothing else may fail.
is_served() { # is_served COMMAND
    [[ $1 != *'/leader?here'* || $(<statuses) != 503 ]] || return 0 # a follower's response
    ! grep -qvxE '20.|304|404|409|412' statuses && ! grep -qaE 'no_such_route|permission_denied|unauthenticated' output
}
run_topic() { # run_topic PATH
    local text grants=() role command current='' count=0
    text=$(command curl -fsS -m 10 "$P$1")
    read -r -a grants <<<"$(sed -n 's/^Permissions: //p' <<<"$text")"
    while IFS=$'\t' read -r role command; do
        if [ "$1" != /help/security ] && [ "$role" != "$current" ]; then
            [ ${#grants[@]} -gt 0 ] || { bad "$1 has examples, but names no permissions"; return; }
            if [ "$role" = admin ]; then grant reader "${grants[@]}" admin=cluster; else grant reader "${grants[@]}"; fi
            act_as reader
            current=$role
        fi
        command=$(with_ids "$command")
        : >statuses
        eval "$command" >output 2>&1 </dev/null || echo "exit-$?" >>statuses
        [ -z "${SHOW:-}" ] || echo "$(xargs <statuses) $command"
        if is_served "$command"; then count=$((count + 1)); else bad "$1: $command: $(xargs <statuses): $(head -c 300 output)"; fi
        remember_ids "$command"
    done < <(commands <<<"$text")
    [ "$count" = 0 ] || ok "$1: $count examples"
}

# The first topic enables authentication. The last two disturb the cluster.
run_topic /help/security
echo "${T:?}" >root.token
same "authentication is on" 401 "$(command curl -s -o /dev/null -w '%{http_code}' "$P/kv")"
for topic in $(command curl -fsS "$P/help" | sed -n 's/^  //p' | grep -vxE 'security|faults'); do run_topic "/help/$topic"; done
run_topic /help/faults
NODES="1 2" # it removes n3
run_topic /
check "most topics have examples" [ "$passed" -ge 15 ]
