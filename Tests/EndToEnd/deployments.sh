#!/usr/bin/env bash
# What a client without credentials can do after each way to start a node: the program, the image's entry point, the Compose files,
# the chart and the package. Their commands and settings run without an engine; containers.sh, helm-*.sh and package.sh use one.
KUBERNETES=${KUBERNETES:-$(bash "$(dirname "$0")/../../.ci/tool" kubernetes)/bin} || exit
export KUBERNETES
# shellcheck source=stranger-lib.sh
source "$(dirname "$0")/stranger-lib.sh"
docker=$CHECKOUT/docker packaging=$CHECKOUT/.ci/packaging
mkdir "$WORK/bin" /run/parley
ln -s "$(realpath "$PARLEY_BIN")" "$WORK/bin/parley"
PATH=$WORK/bin:$PATH
mount -t tmpfs none /var/lib
cd "$WORK" || exit

yaml() { /usr/bin/python3 -c 'import json, sys, yaml; print(*map(json.dumps, yaml.safe_load_all(sys.stdin)))' | jq -r "$@"; }
await_ready() { within 90 responds 200 "$1" "127.0.0.1:$2/readyz"; } # await_ready MACHINE PORT
reset() { end_all; rm -rf /var/lib/parley /run/parley/*; mkdir /var/lib/parley; }
read -ra image < <(sed -n 's/^ENV //p' "$docker/Dockerfile" | xargs)
reset

run_on 1 parley serve --name n1 --data-dir /var/lib/parley/n1
await_ready 1 7071
same "parley serve" nothing "$(stranger_can 192.0.2.1:7071)"
reset
run_on 1 parley dev --nodes 1 --data-dir /var/lib/parley/dev
await_ready 1 7071
same "parley dev" nothing "$(stranger_can 192.0.2.1:7071)"
end TERM 1

entry_point=(sh "$docker/entrypoint.sh")
check "the image does not start by default" says "secret-file.*allow-insecure" on 1 env "${image[@]}" timeout 20 "${entry_point[@]}" serve
parley secret >image.secret
run_on 1 env "${image[@]}" PARLEY_SECRET_FILE=image.secret "${entry_point[@]}" serve
await_ready 1 7070
same "the image with a secret" probe "$(stranger_can 192.0.2.1:7070)"
end TERM 1
run_on 1 env "${image[@]}" "${entry_point[@]}" dev --nodes 1 --data-dir /var/lib/parley/dev
await_ready 1 7071
same "the image's dev, whose ports the user publishes" "$EVERYTHING" "$(stranger_can 192.0.2.1:7071)"
end TERM 1
reset

set_hosts "192.0.2.1 n1 s1" "192.0.2.2 n2 s2" "192.0.2.3 n3 s3 host1"
start_service() { # start_service MACHINE FILE SERVICE: leaves its variables in `settings`
    # shellcheck disable=SC2016 # jq expands it
    mapfile -t settings < <(yaml --arg name "$3" '.services[$name].environment | to_entries[] | "\(.key)=\(.value)"' <"$docker/$2")
    run_on "$1" env "${image[@]}" "${settings[@]}" "PARLEY_DATA_DIR=/var/lib/parley/$3" "${entry_point[@]}" serve
}
same "the Compose files publish their ports only on loopback" 127.0.0.1 \
    "$(for file in "$docker"/*.yaml; do yaml '.services[].ports[]? | split(":")[0]' <"$file"; done | sort -u)"
for i in $NODES; do start_service "$i" compose.yaml "n$i"; done
for i in $NODES; do await_ready "$i" 7070; done
same "compose.yaml serves its services' names, and no other" "200 421" \
    "$(code_on $STRANGER n2:7070/kv) $(code_on $STRANGER -H 'Host: page.test' n2:7070/kv)"
end TERM 3
start_service 3 hosts.yaml host1
check "a host of hosts.yaml joins" within 90 responds 200 $STRANGER host1:7070/kv
same "both are open within their network" "$EVERYTHING" "$(stranger_can 192.0.2.1:7070)"
for i in $NODES; do end TERM "$i"; done
reset

sh -ec "$(yaml '.services.secret.command[0]' <"$docker/secure.yaml")"
for i in $NODES; do start_service "$i" secure.yaml "s$i"; done
for i in $NODES; do await_ready "$i" 7070; done
same "secure.yaml" probe "$(stranger_can 192.0.2.1:7070)"
check "whose containers have an administrator" says parley- on 3 env "${image[@]}" "${settings[@]}" parley token create --ttl 1h
for i in $NODES; do end TERM "$i"; done
reset

set_hosts "192.0.2.1 parley parley.test.svc.cluster.local parley-0.parley-peers.test.svc.cluster.local"
render_pod() { # render_pod VALUES: mounts the Secret, and leaves the command in `pod`
    "$KUBERNETES/helm" template parley "$docker/helm" --namespace test --set "replicas=1,$1" >manifests
    mkdir -p /run/parley/secret
    yaml 'select(.kind == "Secret").data.secret' <manifests | base64 -d >/run/parley/secret/secret
    local container='select(.kind == "StatefulSet").spec.template.spec.containers[0]'
    mapfile -t settings < <(yaml '(select(.kind == "ConfigMap").data | to_entries[] | "\(.key)=\(.value)"),
        ('"$container"'.env[] | "\(.name)=\(.value // "parley-0" | gsub("[$][(]PARLEY_NAME[)]"; "parley-0"))")' <manifests)
    pod=(env "${image[@]}" "${settings[@]}" bash -c "$(yaml "$container"'.command[2] | gsub("[$][$]"; "$")' <manifests)")
}
render_pod hosts=0
run_on 1 "${pod[@]}"
await_ready 1 7070
same "the chart" probe "$(stranger_can 192.0.2.1:7070)"
parley ca --secret-file /run/parley/secret/secret >ca.crt
token=$(on 1 env "${image[@]}" "${settings[@]}" parley token create --ttl 1h)
check "whose certificate has the Service's name" \
    on $STRANGER curl -fsS -o /dev/null --cacert ca.crt -H "Authorization: Bearer $token" https://parley:7070/kv
reset
render_pod allowInsecure=true
run_on 1 "${pod[@]}"
await_ready 1 7070
same "the chart with allowInsecure" "$EVERYTHING" "$(stranger_can parley:7070)"
end TERM 1
render_pod hosts=0
check "an open volume is not secured by accident" says allowInsecure=true on 1 timeout 60 "${pod[@]}"
reset

# start_unit SED_SCRIPT: runs the unit's command with the settings file, edited so.
start_unit() {
    read -ra settings < <(sed -n 's/^Environment=//p' "$packaging/parley.service" | sed 's/%H/alpha/; s|%S|/var/lib|')
    mapfile -t -O ${#settings[@]} settings < <(parley --experimental-dump-help | python3 "$packaging/settings.py" |
        sed -E -e "s|/etc/parley/|$WORK/|" -e "$1" -e '/^PARLEY/!d')
    read -ra command < <(sed -n 's|^ExecStart=/usr/bin/||p' "$packaging/parley.service")
    run_on 1 env "${settings[@]}" "${command[@]}"
}
await_node() { on 1 env "${settings[@]}" bash "$packaging/debian/await-node" "$@"; }
set_hosts "192.0.2.1 alpha"
start_unit ''
await_node ready 90
same "the package" nothing "$(stranger_can 192.0.2.1:7071)"
settings+=(PARLEY_LISTEN=:7071)
check "its upgrade does not restart a node that would refuse to start" exits_with 6 await_node stoppable 5
reset
cp image.secret secret
start_unit 's/^#(PARLEY_(SECRET_FILE|LISTEN|CLUSTER)=[^,]*).*/\1/'
await_node ready 90
same "the package, set up as its settings say" probe "$(stranger_can 192.0.2.1:7071)"
check "its upgrade can check that node" await_node stoppable 5
