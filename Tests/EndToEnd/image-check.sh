#!/usr/bin/env bash
# The image parley:dev without Compose: its default command, `parley dev`, and its behaviour as PID 1.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
# shellcheck source=compose-lib.sh
source "$(dirname "$0")/compose-lib.sh"
container=parley-image-check-$$
remove() { { "$ENGINE" logs "$container" && "$ENGINE" rm -f "$container"; } >>"$WORK/n1.log" 2>&1 || true; }
clean_up() { remove; finish "$1"; }
trap 'clean_up $?' EXIT
run() { remove; "$ENGINE" run -d --name "$container" "$@" >/dev/null; }
state() { "$ENGINE" inspect --format "{{.State.$1}}" "$container"; }
is_healthy() { [ "$(state Health.Status)" = healthy ]; }
stop() { "$ENGINE" stop "$container" >/dev/null; state ExitCode; }
has_output() { "$ENGINE" logs "$container" 2>/dev/null | grep "$1" >/dev/null; }

check "the default command starts no open node" says "secret-file.*allow-insecure" timeout 60 "$ENGINE" run --rm parley:dev
run -p "127.0.0.1:$PORT:7070" -e PARLEY_AUDIT_LOG=/dev/stdout -e PARLEY_ALLOW_INSECURE=true parley:dev
check "unless it is asked to" within 60 is_healthy
same "it serves its published port" 201 "$(status -X PUT "$(url 1)/kv/audited" -d v)"
check "its audit log is in the container's output" within 10 has_output '"audited"'
check "the image has the verification commands" "$ENGINE" exec "$container" parley check --duration 1s
same "the node stops cleanly" 0 "$(stop)"
check "a member of a cluster still needs a name" exits_with 2 "$ENGINE" run --rm -e PARLEY_CLUSTER=n1=http://n1:7070 parley:dev

run -p "127.0.0.1:$PORT-$((PORT + 2)):7071-7073" parley:dev dev
check "parley dev passes the health check" within 60 is_healthy
for i in $NODES; do same "n$i serves its published port" 201 "$(status -X PUT "$(url "$i")/kv/$i" -d v)"; done
# shellcheck disable=SC2016 # the container's shell expands it
check "orphans of a client command are reaped" "$ENGINE" run --rm --network "container:$container" parley:dev \
    lock orphans --endpoints http://127.0.0.1:7071 -- sh -c 'orphan=$(sleep 0.1 & echo $!); sleep 2; [ ! -e "/proc/$orphan" ]'
same "the cluster stops cleanly" 0 "$(stop)"

run parley:dev simulate --profile lite --minutes 1
sleep 2
check "SIGTERM ends any other command, without SIGKILL" differs 137 "$(stop)"

project_of() { run_compose -f "$FILES/$1" config | sed -n 's/^name: //p'; }
same "the Compose files name their projects" "parley parley-secure" "$(project_of compose.yaml) $(project_of secure.yaml)"
