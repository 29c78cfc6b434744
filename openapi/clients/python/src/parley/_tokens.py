"""Bearer tokens, including those in files that are rotated."""

import codecs
import os
import re
import time
from contextlib import suppress

from ._settings import FilePath, variable

_MAX_FILE_BYTES = 16 << 10
_ROTATION_GRACE = 5.0


class TokenSource:
    def __init__(self, token: str | None, file: FilePath | None) -> None:
        if token is not None and file is not None:
            raise ValueError("pass either token or token_file, not both")
        if token is None and file is None:
            token = variable("PARLEY_AUTH_TOKEN")
            file = None if token else variable("PARLEY_TOKEN_FILE")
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
        return time.monotonic() < self._rejected_at + _ROTATION_GRACE


def _read(path: str) -> str:
    try:
        with open(path, "rb") as file:
            data = file.read(_MAX_FILE_BYTES)
    except OSError as error:
        raise ValueError(f"cannot read the token file {path}: {error.strerror}") from error
    encoding = "utf-16" if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8-sig"
    return _checked(data.decode(encoding, errors="replace"), f"the token in {path}")


def _checked(text: str, subject: str) -> str:
    if not re.fullmatch(r"[!-~]{1,4096}", text.strip()):
        raise ValueError(f"{subject} must be one word of 1 to 4096 visible ASCII characters")
    return text.strip()
