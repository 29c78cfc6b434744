#!/usr/bin/env bash
# A Helm release with hosts, and with the Consul and DNS ports.
# shellcheck source=helm-lib.sh
. "$(dirname "$0")/helm-lib.sh"
start_control_plane
start_pod_runner

install_chart --set allowInsecure=true,replicas=1,hosts=1,serviceAccount.create=true \
    --set 'consul.enabled=true,consul.datacenter=eu,dns.enabled=true,dns.domains={consul}'
same "a host does not vote" 1/2 "$(voters)"
same "the Consul API is served" eu "$(via_service http://parley.test.svc.cluster.local:8500/v1/catalog/datacenters | jq -r '.[]')"
same "so is DNS" consul. "$(dig +noall +answer -p 8600 "@$(pods '.[1].status.podIP')" consul SOA | cut -f1)"
quietly in_pod 0 parley put greeting hello
lose_volume 1
check "a host that lost its volume returns" within 120 prints hello in_pod 1 parley get greeting
check "as a host" within 60 prints 1/2 voters
check "a host cannot become a voter" fails_with scale-down upgrade --set replicas=2
upgrade --set replicas=1,hosts=0
expect_cluster "a surplus host is removed" 1
