#!/usr/bin/env bash
# The Python library installs from a wheel, and passes the quick scenarios and the lifecycle tests.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
# shellcheck source=clients/python/install.sh
source "$(dirname "$0")/clients/python/install.sh"
install_wheel
# The synchronous client runs the asyncio client, so this covers both.
check "the quick scenarios" scenarios --quick --driver "$(driver sync)"
check "the lifecycle tests" env PYTHONPATH="$clients" wheel/bin/python "$clients/python/test_lifecycle.py"
check "the routing tests" wheel/bin/python "$clients/python/test_routing.py"
