#!/usr/bin/env bash
# Hosts without the secret renew their certificates and follow rotations, also after an absence, until they are removed.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/join-lib.sh
. "$(dirname "$0")/join-lib.sh"
FAKE=$(find /usr/lib/*/faketime -name libfaketimeMT.so.1 | head -1)
export FAKETIME_DONT_FAKE_MONOTONIC=1 FAKETIME_CACHE_DURATION=1 FAKETIME_TIMESTAMP_FILE=$WORK/clock
printf '#!/bin/sh\nexport LD_PRELOAD="%s"\nexec sh -c '\''exec "$@"'\'' sh "%s" "$@"\n' "$FAKE" "$PARLEY_BIN" >faked
chmod +x faked
PARLEY_BIN=$WORK/faked
set_day() { day=$1 && echo "+${day}d" | publish clock; }
set_day 0

for name in first second third; do parley secret >$name; done
publish secret <first
for i in $NODES; do run_voter "$i"; done
log_in secret
parley token create --join --ttl 8760h >join-token
parley ca >first.crt
for i in 4 5; do run_host "$i" 1 --token-file join-token; done
await_ready 4 5

presented() { openssl s_client -connect "$(address "$1")" </dev/null 2>/dev/null | openssl x509 -noout "$2"; }
is_fresh() { # the node's certificate has 30 days left
    local end
    end=$(presented "$1" -enddate) && [ $((($(date -d "${end#*=}" +%s) - $(date +%s)) / 86400 - day)) -ge 29 ]
}
serves() { log_in secret && PARLEY_CONTEXT=$(parley context show | jq -r .name) parley put day "$day" --endpoints "$(url "$1")" >/dev/null; }
trusts() { equals "$(parley ca --secret-file secret --fingerprint)" "$(fingerprints_of "$1")"; }
fingerprints_of() { parley ca --ca first.crt --endpoints "$(url "$1")" --fingerprint; }
all_trust() { local i; for i in "${!PID[@]}"; do within 20 trusts "$i" || return; done; }
rotate() { cat "$1" "$2" | publish secret && all_trust && cat "$2" "$1" | publish secret && all_trust && publish secret <"$2" && all_trust; }

serial=$(presented 4 -serial)
set_day 9
sleep 4
same "a certificate stays for a third of its lifetime" "$serial" "$(presented 4 -serial)"
set_day 11
check "and is then renewed" within 20 is_fresh 4
set_day 60
check "also when it has expired while the host ran" within 30 is_fresh 4
check "and the host serves" within 30 serves 4

cp -r "$XDG_CONFIG_HOME" old-config
end TERM 5
check "a running host follows a rotation" rotate first second
check "and a second one" rotate second third
check "and serves" within 30 serves 4
run_host 5 1
check "a host that was off follows both" within 30 trusts 5
check "and serves" within 30 serves 5
sed -i "s|$XDG_CONFIG_HOME|$WORK/old-config|" old-config/parley/contexts/*/context.json
same "a client with the first CA gets the third" "$(parley ca --secret-file third --fingerprint)" \
    "$(XDG_CONFIG_HOME=$WORK/old-config parley ca --save --fingerprint)"
run_host 6 1 --token-file join-token
check "an autoscaler's token outlasts the rotations" await_ready 6

for i in 4 5 6; do end TERM "$i"; done
parley members remove n6 >/dev/null
parley placement set --remove-after 1s >/dev/null
check "the cluster drops the hosts that are off" within 90 has_names "n1 n2 n3"
parley placement set --remove-after 1h >/dev/null
parley members remove n5 >/dev/null
set_day 120
within 30 serves 1
run_host 4 1 --token-file join-token
check "such a host returns after its certificate's end" within 60 serves 4
for i in 5 6; do
    check "but not n$i, which was removed, although its token is valid" \
        refuses 'no longer a member' "n$i" "$i" --join "$(address 1)" --token-file join-token
done
same "so the members are" "n1 n2 n3 n4" "$(names)"
