#!/usr/bin/env bash
# Consul's forms of names through glibc and musl, behind dnsmasq and behind unbound with strict QNAME minimisation.
# shellcheck source=Tests/EndToEnd/regressions/namespace.sh
source "$(dirname "$0")/regressions/namespace.sh"
# shellcheck source=Tests/EndToEnd/dns-lib.sh
source "$(dirname "$0")/dns-lib.sh"
NODES=1
consul=127.0.0.1:$((PORT + 9))
musl-gcc -static -o "$WORK/musl" -x c - <<'END'
#include <netdb.h>
#include <stdio.h>
int main(int count, char **arguments) {
    struct addrinfo *found;
    char text[64];
    if (getaddrinfo(arguments[1], NULL, NULL, &found) != 0) return 1;
    return getnameinfo(found->ai_addr, found->ai_addrlen, text, sizeof text, NULL, 0, NI_NUMERICHOST) || puts(text) < 0;
}
END
musl() { "$WORK/musl" "$1"; }
cat >"$WORK/unbound.conf" <<END
server:
    interface: 127.0.0.2
    username: ""
    chroot: ""
    pidfile: ""
    use-syslog: no
    module-config: iterator
    do-not-query-localhost: no
    qname-minimisation-strict: yes
    use-caps-for-id: yes
    local-data: "db.corp.test. A 10.0.0.77"
stub-zone:
    name: parley
    stub-addr: 127.0.0.1@$(dns_port 1)
stub-zone:
    name: .
    stub-addr: 127.0.0.1
END
register() { # register NODE ADDRESS SERVICE
    get -o /dev/null -X PUT "http://$consul/v1/catalog/register" \
        -d "{\"Node\":\"$1\",\"Address\":\"$2\",\"Service\":{\"Service\":\"$3\",\"Port\":80,\"Tags\":[\"v1.2\"]}}"
}

start_dns 1 --listen-consul "$consul" --dns-publish web,api.shop,big
wait_ready
within 30 register Host.lan 10.0.0.7 api.shop
register Host.lan 10.0.0.7 web
register private.zone 10.0.0.8 db
for n in {1..100}; do register "big-$n" "10.0.1.$n" big; done
start_dnsmasq
unbound -d -c "$WORK/unbound.conf" 2>"$WORK/unbound.log" &
PID[91]=$!

for server in dnsmasq=127.0.0.1 unbound=127.0.0.2; do
    use_resolver "${server#*=}"
    for library in glibc musl; do
        via="$library and ${server%=*}"
        becomes "$via find a short name" 10.0.0.7 $library web
        same "$via search on after an unpublished one" 10.0.0.77 "$($library db)"
        for name in v1.2.web.service.dc1 api.shop.service v1.2.api.shop.service.dc1.dc host.lan.node.dc1 0a000007.addr.dc1; do
            same "$via resolve $name" 10.0.0.7 "$($library $name.parley)"
        done
        # unbound fetches all records and truncates them itself, which musl before 1.2.4 can't handle.
        [ "$via" = "musl and unbound" ] || check "$via read a large answer" grep -q 10.0.1 <($library big)
    done
    same "${server%=*} passes on SRV" "1 1 80 0a000007.addr.parley." "$(dig -r +short _api.shop._tcp.service.dc1.parley SRV)"
done
for name in private.zone.node zone.node n1.node web.service.dc2 00000000.addr; do
    same "$name does not exist" NXDOMAIN "$(rcode 1 $name.parley)"
done
