#!/usr/bin/env bash
# Both Python clients pass all scenarios, and the manual's examples run from a wheel and from a git URL.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
# shellcheck source=clients/python/install.sh
source "$(dirname "$0")/clients/python/install.sh"
install_wheel
install_from_git
# The scenarios run with the lowest versions that the package allows; python-client.sh has the newest.
mapfile -t lowest < <(grep ^dependencies "$root/openapi/clients/python/pyproject.toml" | grep -oE '[a-z]+>=[0-9.]+')
wheel/bin/pip install mypy==2.4.1 "${lowest[@]/>/=}"
check "the examples type-check against the installed package" wheel/bin/mypy --strict ./*.py
check "the API tests" env PYTHONPATH="$clients" wheel/bin/python "$clients/python/test_api.py"

start_all
wait_ready
same "the first example" $'hello\nTrue' "$(PARLEY_ENDPOINTS=$(endpoints) wheel/bin/python first.py)"
PARLEY_ENDPOINTS=$(endpoints) wheel/bin/python billing.py &
PID[billing]=$!
for amount in 12 30; do get -o /dev/null "$(url 1)/topics/orders" -d "$amount"; done
has_revenue() { [ "$(curl -s "$(url 1)/kv/revenue")" = 42 ]; }
check "the subscriber example adds up the orders" within 30 has_revenue
PARLEY_ENDPOINTS=$(endpoints) wheel/bin/python account.py &
PID[account]=$!
within 30 get -o /dev/null "$(url 1)/participants/account"
for amount in 12 30; do get -o /dev/null "$(url 1)/messages/account" -d "$amount"; done
has_balance() { [ "$(curl -s "$(url 1)/participants/account/state" | jq .state)" = 42 ]; }
check "the participant example adds up the deposits" within 30 has_balance
end_all

for origin in wheel git; do
    python=$origin/bin/python
    check "the examples, installed from $origin" \
        scenarios --leader "$python leader.py" --config "$python config.py" --worker "$python worker.py"
done
for mode in async sync; do
    check "all scenarios with the $mode client" scenarios --driver "$(driver "$mode")"
done
