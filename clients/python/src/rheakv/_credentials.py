"""Credentials from files that may be replaced at any time."""

import copy
import os
from pathlib import Path

from ._trust import Trust

Stamp = tuple[int, int, int] | None


class Credentials:
    """A file is read again only if its metadata has changed."""

    def __init__(self, directory: Path, token_file: Path | None, user: str | None) -> None:
        self.user = user
        self._directory = directory.absolute()
        self._paths = [str(self._directory / name) for name in ("token", "ca.crt", "tls.crt", "tls.key")]
        self._needs_token = token_file is not None
        if token_file is not None:
            self._paths[0] = str(token_file.absolute())
        self._token: tuple[Stamp, str] = (None, "")
        self._trust: tuple[list[Stamp], Trust] | None = None

    def copy(self) -> Credentials:
        """For a forked child, in which a context may be locked, or of a class that gevent has since replaced."""
        fresh = copy.copy(self)
        fresh._trust = None
        return fresh

    def token(self) -> str:
        if (stamp := _stamp(self._paths[0])) != self._token[0]:
            token = Path(self._paths[0]).read_text("latin1").strip() if stamp else ""
            if not (token.isascii() and token.isprintable()):
                raise OSError(f"{self._paths[0]} must hold one line of ASCII")
            self._token = stamp, token
        if self._needs_token and not self._token[1]:  # or the request would log in with the directory's certificate
            raise OSError(f"the token file {self._paths[0]} is missing or empty")
        return self._token[1]

    def trust(self) -> Trust:
        """Returns the same object until a certificate changes."""
        _, ca, certificate, key = self._paths
        stamps = [_stamp(ca), _stamp(certificate), _stamp(key)]
        if self._trust is None or self._trust[0] != stamps:
            try:
                trust = Trust(Path(ca).read_text("latin1") if stamps[0] else None)
                if stamps[1]:
                    trust.context.load_cert_chain(certificate, key)
            except (OSError, ValueError) as error:
                raise OSError(f"cannot use the certificates in {self._directory}: {error}") from error
            self._trust = stamps, trust
        return self._trust[1]


def _stamp(path: str) -> Stamp:
    try:
        found = os.stat(path)
    except FileNotFoundError:
        return None
    return found.st_ino, found.st_size, found.st_mtime_ns
