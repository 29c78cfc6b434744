#!/usr/bin/env bash
# A Consul host without a node gets its host name, if that name identifies it. A silent resolver stalls nothing.
# shellcheck source=namespace.sh
source "$(dirname "$0")/namespace.sh"
# shellcheck source=../consul-lib.sh
source "$(dirname "$0")/../consul-lib.sh"
NODES=1
name_of() { v1 1 agent/self --interface "127.0.0.$1" | jq -r .Config.NodeName; }

printf 'nameserver 127.0.0.1\noptions timeout:30 attempts:1\n' >"$WORK/resolv.conf"
mount --bind "$WORK/resolv.conf" /etc/resolv.conf
python3 -c 'import socket, time
silent = socket.socket(type=socket.SOCK_DGRAM)
silent.bind(("127.0.0.1", 53))
time.sleep(600)' &
PID[90]=$!
set_hosts "127.0.0.21 mq1" "127.0.0.22 mq2.corp.test mq2" "127.0.0.23 mq1.other.test" "127.0.0.24 N1" "127.0.0.25 pool" "127.0.0.26 pool"
echo "multi on" >"$WORK/host.conf"
RESOLV_HOST_CONF=$WORK/host.conf start_consul 1
wait_ready

same "a first registration succeeds" 200 "$(v1_status 1 agent/service/register -X PUT -d '{"Name":"mq"}' --interface 127.0.0.21)"
same "and has the host's name" "mq1 127.0.0.21" "$(v1 1 health/service/mq | jq -r '.[].Node | .Node + " " + .Address')"
same "the short name is preferred" mq2 "$(name_of 22)"
same "unless it is another host's" mq1.other.test "$(name_of 23)"
same "a node's name is not taken" 127.0.0.24 "$(name_of 24)"
same "nor one with several addresses" "127.0.0.25 127.0.0.26" "$(name_of 25) $(name_of 26)"

began=$SECONDS
name_of 30 >"$WORK/name" &
waiting=$!
same "a hanging lookup delays no other call" true "$(v1_put 1 kv/k v -m 1.5)"
wait "$waiting"
same "its host has its address" 127.0.0.30 "$(<"$WORK/name")"
check "long before the resolver gives up" test $((SECONDS - began)) -lt 10
same "and does not wait again" 200 "$(v1_status 1 agent/self --interface 127.0.0.30 -m 1.5)"
