"""TLS settings, from files that may be renewed."""

import logging
import os
import ssl
import time
from contextlib import suppress

from ._settings import FilePath, variable

logger = logging.getLogger("parley")
_CHECK_INTERVAL = 1.0

_Version = tuple[int, int, int] | None


class TLSSource:
    def __init__(self, ca: FilePath | None, cert: FilePath | None, key: FilePath | None) -> None:
        ca = ca or variable("PARLEY_CA")
        if not cert and not key:
            cert, key = variable("PARLEY_CLIENT_CERT"), variable("PARLEY_CLIENT_KEY")
        self._paths = [os.path.abspath(path) if path else None for path in (ca, cert, key)]
        self.has_certificate = bool(cert)
        self._loaded = self._reported = self._versions()
        self._checked_at = time.monotonic()
        self.context = _load(*self._paths)

    def reload(self) -> bool:
        """Replaces `context` if the files have changed and are usable, and returns whether it did."""
        if time.monotonic() < self._checked_at + _CHECK_INTERVAL:
            return False
        self._checked_at = time.monotonic()
        versions = self._versions()
        if versions == self._loaded or None in versions:
            return False
        try:
            self.context = _load(*self._paths)
        except ValueError as error:  # A renewal may have replaced only one of the files so far.
            if versions != self._reported:
                logger.warning("keeping the previous TLS files: %s", error)
            self._reported = versions
            return False
        self._loaded = versions
        return True

    def _versions(self) -> list[_Version]:
        return [_version(path) for path in self._paths if path]


def _version(path: str) -> _Version:
    """Returns None for a missing file, and for a pipe, which can be read only once."""
    with suppress(OSError):
        if os.path.isfile(path):
            status = os.stat(path)
            return status.st_ino, status.st_size, status.st_mtime_ns
    return None


def _load(ca: str | None, cert: str | None, key: str | None) -> ssl.SSLContext:
    try:
        context = ssl.create_default_context(cafile=ca)
    except OSError as error:
        raise ValueError(f"cannot load the CA file {ca}, which must be PEM in UTF-8: {error}") from error
    if cert:
        try:
            # Without a password, OpenSSL would prompt on the terminal for an encrypted key.
            context.load_cert_chain(cert, key, password="")
        except OSError as error:
            raise ValueError(f"cannot load the certificate {cert} with the key {key}: {error}") from error
    elif key:
        raise ValueError("a client key needs a client certificate")
    return context
