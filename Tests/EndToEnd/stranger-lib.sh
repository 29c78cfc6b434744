# shellcheck shell=bash
# Machines in network namespaces of their own, and a client without credentials on one of them. Sourced in place of lib.sh.
# shellcheck source=regressions/namespace.sh
source "$(dirname "${BASH_SOURCE[0]}")/regressions/namespace.sh"
export no_proxy='*' PARLEY_TIMEOUT=30s
mount -t tmpfs none /run
ip link add switch up type bridge

add_machine() { # add_machine NUMBER: it has the address 192.0.2.NUMBER
    ip netns add "m$1"
    ip link add "cable$1" master switch up type veth peer name eth0 netns "m$1"
    ip -n "m$1" address add "192.0.2.$1/24" dev eth0
    ip -n "m$1" link set eth0 up
    ip -n "m$1" link set lo up
}
on() { nsenter "--net=/run/netns/m$1" "${@:2}"; } # on MACHINE COMMAND...
run_on() { # run_on MACHINE COMMAND...: in the background
    nsenter "--net=/run/netns/m$1" "${@:2}" </dev/null >>"$WORK/n$1.log" 2>&1 &
    # shellcheck disable=SC2034 # lib.sh ends these processes
    PID[$1]=$!
}
code_on() { on "$1" curl -sk -m 15 -o /dev/null -w '%{http_code}' "${@:2}" || true; } # code_on MACHINE CURL_ARGUMENT...
responds() { [ "$(code_on "${@:2}")" = "$1" ]; } # responds STATUS MACHINE CURL_ARGUMENT...

for machine in 1 2 3 9; do add_machine $machine; done
STRANGER=9

# stranger_can ADDRESS: what a client without credentials achieves at that native port, with or without TLS.
stranger_can() {
    local name method path body scheme done=()
    while read -r name method path body; do
        for scheme in http https; do
            [[ $(code_on $STRANGER -X "$method" ${body:+--json "$body"} "$scheme://$1$path") == 2* ]] || continue
            done+=("$name")
            break
        done
    done <<'END'
probe GET /livez
read GET /kv
write PUT /kv/stranger 1
snapshot POST /snapshots
peer GET /peer/cluster
join POST /members {"name":"stranger","peer_url":"http://192.0.2.9:1","role":"learner"}
administer POST /auth/bootstrap {"user":"stranger"}
END
    echo "${done[*]:-nothing}"
}
# shellcheck disable=SC2034 # for the scripts that source this file
EVERYTHING="probe read write snapshot peer join administer"
