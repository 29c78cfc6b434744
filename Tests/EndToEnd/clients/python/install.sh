# shellcheck shell=bash
# Installs the Python library outside the checkout, and extracts the manual's examples. Sourced after lib.sh.
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../../.." && pwd)
clients=$root/Tests/EndToEnd/clients
PARLEY_BIN=$(realpath "$PARLEY_BIN")
export PARLEY_BIN PORT PIP_QUIET=1 PIP_DISABLE_PIP_VERSION_CHECK=1
export PYTHONDONTWRITEBYTECODE=1 # TidyTests reads every file below Tests as text.
cd "$WORK" || exit

install_wheel() { # into the environment ./wheel
    python3 -m venv wheel
    wheel/bin/pip wheel --no-deps --wheel-dir dist "$root/openapi/clients/python"
    wheel/bin/pip install dist/parley_client-*.whl
}
install_from_git() { # into the environment ./git, from a new repository: the checkout may have no history
    git init -q repository
    cp -r "$root/openapi" repository
    git -C repository add -A
    git -C repository -c user.name=test -c user.email=test@localhost commit -qm all
    python3 -m venv git
    git/bin/pip install "git+file://$WORK/repository#subdirectory=openapi/clients/python"
    rm -rf repository
}
scenarios() { python3 "$clients/run.py" "$@"; }
driver() { echo "wheel/bin/python '$clients/python/driver.py' $1"; }

for example in first leader config worker billing account; do
    awk -v mark="<!-- example: $example -->" '$0 == mark { getline; on = 1; next } /^```/ { on = 0 } on' \
        "$root/Sources/Manual/Python.md" >"$example.py"
    lines=$(wc -l <"$example.py")
    check "the example '$example' has 1 to 30 lines" test $((lines > 0 && lines <= 30)) = 1
done
