#!/usr/bin/env bash
# A Swift package that names this one by its URL uses the client library, as its users would.
. "$(dirname "$0")/lib.sh"
root=$(cd "$(dirname "$0")/../.." && pwd)
start_all
wait_ready
mkdir -p "$WORK/app/Sources/app" "$WORK/parley"
cp -r "$root"/{Package.swift,Sources,Tests,openapi} "$WORK/parley"
as_test() { git -C "$WORK/parley" -c user.name=test -c user.email=test@localhost "$@" >/dev/null; }
as_test init -q && as_test add -A && as_test commit -qm all && as_test tag 99.0.0
cat >"$WORK/app/Package.swift" <<EOF
// swift-tools-version: 6.2
import PackageDescription

let package = Package(
    name: "app",
    dependencies: [.package(url: "file://$WORK/parley", from: "99.0.0")],
    targets: ["app", "start", "blocking", "leader", "config", "worker", "billing", "account", "calls", "driver"].map {
        .executableTarget(name: \$0, dependencies: [.product(name: "ParleyClient", package: "parley")])
    })
EOF
cat >"$WORK/app/Sources/app/main.swift" <<'EOF'
import ParleyClient

let endpoints = CommandLine.arguments.dropFirst().compactMap { Endpoint($0) }
var client = ClusterClient(endpoints: endpoints, timeout: .seconds(5), transport: CurlTransport())
_ = try client.sendChecked(ParleyRequest("PUT", "/kv/greeting", body: Array("hello".utf8)))
print(try client.leader().name, String(decoding: try client.sendChecked(ParleyRequest("GET", "/kv/greeting")).body, as: UTF8.self))
EOF
for name in start blocking leader config worker billing account; do
    main=$WORK/app/Sources/$name/main.swift
    mkdir "$(dirname "$main")"
    sed -n "/^<!-- example: $name -->/,/^\`\`\`\$/p" "$root/Sources/Manual/Swift.md" | sed '1,2d;$d' >"$main"
    check "the manual's $name example has 1 to 30 lines" awk 'END { exit NR < 1 || NR > 30 }' "$main"
done
for name in calls driver; do
    install -D -m 644 "$root/Tests/EndToEnd/swift-client/$name.swift" "$WORK/app/Sources/$name/main.swift"
done
check "a package with the library builds" swift build --package-path "$WORK/app" -debug-info-format none
same "and its program talks to the cluster" "n$(leader) hello" "$("$WORK/app/.build/debug/app" "$(url 1)" "$(url 2)")"

bin=$WORK/app/.build/debug
same "the first example reads its Codable value" db1 "$(PARLEY_ENDPOINTS=$(endpoints) timeout 60 "$bin/start")"
same "the blocking example reads its fenced write" v42 "$("$bin/blocking" "$(url 1)")"
ldd "$bin/start" >"$WORK/libraries"
no_output "the library links only the essentials of Foundation" sed -n '/libFoundationEssentials/d; /Foundation/p' "$WORK/libraries"
no_output "the library does not link libyaml" sed -n /libyaml/p "$WORK/libraries"
check "the async client's calls work" env PARLEY_ENDPOINTS="$(endpoints)" timeout 300 "$bin/calls"
PARLEY_ENDPOINTS=$(endpoints) "$bin/billing" &
PID[billing]=$!
for amount in 12 30; do get -o /dev/null "$(url 1)/topics/orders" -d "$amount"; done
has_revenue() { [ "$(curl -s "$(url 1)/kv/revenue")" = 42 ]; }
check "the subscriber example adds up the orders" within 30 has_revenue
PARLEY_ENDPOINTS=$(endpoints) "$bin/account" &
PID[account]=$!
within 30 get -o /dev/null "$(url 1)/participants/account"
for amount in 12 30; do get -o /dev/null "$(url 1)/messages/account" -d "$amount"; done
has_balance() { [ "$(curl -s "$(url 1)/participants/account/state" | jq .state)" = 42 ]; }
check "the participant example adds up the deposits" within 30 has_balance

# The scenarios start their own nodes on the same ports.
end_all
scenarios() { PARLEY_BIN=$PARLEY_BIN PORT=$PORT python3 "$root/Tests/EndToEnd/clients/run.py" "$@"; }
check "the async client passes the shared scenarios" scenarios --driver "$bin/driver"
check "the examples survive faults" scenarios --leader "$bin/leader" --config "$bin/config" --worker "$bin/worker"

. "$root/Tests/EndToEnd/restored-lib.sh"
start_original
id=$(parley task add square 12 | jq -r .id)
restore_and_join
same "the first example runs on a node that joined a restored, secured cluster" db1 "$(timeout 60 "$bin/start")"
same "with its fenced write" v42 "$(parley get deployed)"
"$bin/worker" w >/dev/null &
PID[worker]=$!
same "and the worker completes a restored task" 144 "$(api "/tasks/$id?wait=9s" | jq -r .result)"

cd "$WORK/certs"
touch index
ca() {
    printf '[ca]\ndatabase = index\n' >ca.cnf
    openssl ca -config ca.cnf -name ca -md sha256 -cert ca.crt -keyfile ca.key "$@"
}
ca -revoke n1.crt
ca -gencrl -crldays 1 | cat ca.crt - >revoked.pem
with_crl() { PARLEY_CA=revoked.pem PARLEY_ENDPOINTS=$(url "$2") timeout 60 "$bin/$1" "$(url "$2")" 2>&1 || true; }
same "a CRL spares other nodes" db1 "$(with_crl start 2)"
for name in start blocking; do
    check "the $name example rejects a revoked node" grep -q 'certificate revoked' <<<"$(PARLEY_TIMEOUT=2s with_crl "$name" 1)"
done
