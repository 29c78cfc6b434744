#!/usr/bin/env bash
# The test suites of aetcd and python-etcd3, from their source packages, on three nodes of etcd and of Parley. Parley must
# pass every test that etcd passes, except for the differences in the manual.
# shellcheck source=Tests/EndToEnd/lib.sh
. "$(dirname "$0")/lib.sh"
# shellcheck source=Tests/EndToEnd/etcd-lib.sh
. "$(dirname "$0")/etcd-lib.sh"
suites=$(tool etcd-suites)/venv
# Alarms can't be set, and etcdctl can't read a snapshot.
differences="test_create_alarm_all_members test_create_alarm_specific_member test_disarm_alarm test_list_alarms test_snapshot"

# The suites use etcd's default port, and pause processes by name. They must touch only this script's servers.
for name in aetcd etcd3; do
    mkdir "$WORK/$name"
    tar xf "$suites/$name"-*.tar.gz -C "$WORK/$name" --strip-components 1
    find "$WORK/$name" \( -name client.py -o -path '*/tests/*.py' \) -exec sed -i \
        -e "s/\b2379\b/$(etcd_address 1 | cut -d: -f2)/" \
        -e "s/subprocess.check_output(\['pgrep'.*/os.environ['OTHER_NODES']/" \
        -e "s/patch('etcdrpc/patch('etcd3.etcdrpc/" \
        -e 's/deadline=None/&, max_examples=10, suppress_health_check=list(__import__("hypothesis").HealthCheck)/' {} +
done
unset TEST_ETCD_HTTP_URL PYTHON_ETCD_HTTP_URL
ETCDCTL_ENDPOINTS=$(etcd_url 1)
export ETCDCTL_ENDPOINTS TEST_ETCD_VERSION=v3.3.0
etcd=$(find "$suites/lib" -type f -name etcd)

is_serving() { [ "$(timeout 5 etcdctl member list 2>/dev/null | grep -c 'http.*http')" = 3 ] && is_etcd_healthy "$(etcd_url 1)"; }
run_suite() { # run_suite SERVER PACKAGE PYTEST_ARGUMENT...: writes the names of the passed tests to $WORK/SERVER.passed
    local i command members
    members="pifpaf0=$(url 1),pifpaf1=$(url 2),pifpaf2=$(url 3)"
    for i in 1 2 3; do
        command=("$PARLEY_BIN" serve --listen "127.0.0.1:$((PORT + i - 1))" --listen-etcd "$(etcd_address "$i")" --cluster "$members")
        [ "$1" = parley ] || command=("$etcd" --listen-peer-urls "$(url "$i")" --initial-advertise-peer-urls "$(url "$i")"
            --listen-client-urls "$(etcd_url "$i")" --advertise-client-urls "$(etcd_url "$i")" --initial-cluster "$members")
        "${command[@]}" --name "pifpaf$((i - 1))" --data-dir "$WORK/$1-$2-$i" </dev/null >>"$WORK/n$i.log" 2>&1 &
        PID[$i]=$!
    done
    within 60 is_serving
    env --chdir "$WORK/$2" OTHER_NODES="${PID[2]}"$'\n'"${PID[3]}" PYTHONPATH="$suites/$2" \
        "$suites/bin/python" -m pytest -q -o addopts= -rpfE --tb short --timeout 60 "${@:3}" >"$WORK/$1.out" 2>&1 || true
    end_all
    say "$2 on $1: $(tail -1 "$WORK/$1.out")"
    sed -n 's/^PASSED //p' "$WORK/$1.out" | sort >"$WORK/$1.passed"
}
compare() { # compare MINIMUM PACKAGE PYTEST_ARGUMENT...
    run_suite etcd "${@:2}"
    check "$2: etcd passes at least $1 tests" test "$(wc -l <"$WORK/etcd.passed")" -ge "$1"
    run_suite parley "${@:2}"
    same "$2: Parley fails only those of documented differences" "$differences" \
        "$(comm -23 "$WORK/etcd.passed" "$WORK/parley.passed" | sed 's/.*:://' | sort | xargs)"
}
compare 55 aetcd tests/integration --with-cluster
compare 80 etcd3 tests
