"""Bearer tokens, including those in files that are rotated."""

import os
import re
import time
from contextlib import suppress

from ._identity import ROTATION_GRACE, IdentityFile
from ._settings import FilePath, read_secret, variable


class TokenSource:
    def __init__(
        self, token: str | None, file: FilePath | None, identity_file: FilePath | None, binding: str | None
    ) -> None:
        if token is not None and file is not None:
            raise ValueError("pass either token or token_file, not both")
        has_token = token is not None or file is not None
        if has_token and identity_file is not None:
            raise ValueError("pass either a token or identity_file, not both")
        if not has_token and identity_file is None:
            token = variable("PARLEY_AUTH_TOKEN")
            file = None if token else variable("PARLEY_TOKEN_FILE")
            identity_file = None if token or file else variable("PARLEY_IDENTITY_FILE")
        self.identity = None if identity_file is None else IdentityFile(identity_file, binding)
        self._file = None if file is None else os.path.abspath(file)
        self._token: str | None = None
        if self._file is not None:
            self._token = _read(self._file)
        elif token is not None:
            self._token = _checked(token, "the token")
        self._was_accepted = False
        self._rejected_at: float | None = None

    def current(self) -> str | None:
        # During a rotation, the file may be missing or empty. A pipe can be read only once.
        if self._file is not None and os.path.isfile(self._file):
            with suppress(ValueError):
                self._token = _read(self._file)
        return self._token

    def mark_accepted(self) -> None:
        self._was_accepted, self._rejected_at = True, None

    def expects_replacement(self) -> bool:
        """Whether to retry after a 401: a rotation may revoke the old token before it writes the new one."""
        if self._file is None or not self._was_accepted:
            return False
        self._rejected_at = self._rejected_at or time.monotonic()
        return time.monotonic() < self._rejected_at + ROTATION_GRACE


def _read(path: str) -> str:
    return _checked(read_secret(path, "token"), f"the token in {path}")


def _checked(text: str, subject: str) -> str:
    if not re.fullmatch(r"[!-~]{1,4096}", text.strip()):
        raise ValueError(f"{subject} must be one word of 1 to 4096 visible ASCII characters")
    return text.strip()
