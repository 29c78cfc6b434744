# shellcheck shell=bash
# Starts a node. It must start even if the cluster is unavailable, because the quorum may depend on it.

# This credential is for `kubectl exec`. Other nodes do not accept it.
unset PARLEY_TOKEN_FILE

has_data() { [ -e "$PARLEY_DATA_DIR/identity" ]; }

if is_serving 2; then
    log_in 5s || echo "cannot log in as root: starting without a token, which only a new member needs" >&2
    # Volumes outlive a scale-down, but a removed member can join again only with an empty directory.
    if has_data && members=$(member_names) && ! grep -qxF "$PARLEY_NAME" <<<"$members"; then
        echo "$PARLEY_NAME is no longer a member: moving its data to $PARLEY_DATA_DIR.removed and joining again" >&2
        rm -rf "$PARLEY_DATA_DIR.removed"
        mv "$PARLEY_DATA_DIR" "$PARLEY_DATA_DIR.removed"
    fi
elif [ -n "${RESTORE_DIR:-}" ] && ! has_data; then
    env --chdir "$RESTORE_DIR" parley restore "$@"
fi
exec parley serve
