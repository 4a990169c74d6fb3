"""Finds the credentials and the gateways: in the arguments, or else the environment, or else the Secret."""

import os
import re
from collections.abc import Sequence
from pathlib import Path

from ._connections import Endpoint
from ._credentials import Credentials

POD_CREDENTIALS = "/var/run/rhea"
GATEWAY_URL = re.compile(r"https?://\S+")
USER_NAME = re.compile(r"[a-z0-9.-]+")
PD_ADDRESS = re.compile(r"([\w.-]+|\[[\da-fA-F:.]+\]):\d{1,5}", re.ASCII)


def locate(
    endpoints: str | Sequence[str] | None,
    credentials_dir: str | os.PathLike[str] | None,
    token_file: str | os.PathLike[str] | None,
    user: str | None,
) -> tuple[list[Endpoint], Credentials]:
    """Raises ValueError."""
    if credentials_dir == "":
        raise ValueError("credentials_dir is empty: give a folder, or leave it out")
    named = _variable("RHEA_CREDENTIALS_DIR") if credentials_dir is None else credentials_dir
    directory = Path(named or POD_CREDENTIALS)
    needs_tls = named is not None and any((directory / name).exists() for name in ("ca.crt", "token", "tls.crt"))
    if named and not needs_tls and not (directory / "endpoints").exists():
        source = "RHEA_CREDENTIALS_DIR" if credentials_dir is None else "credentials_dir"
        raise ValueError(f"{source}: the directory {named} has no ca.crt, token, tls.crt or endpoints")
    token = _variable("RHEA_TOKEN_FILE") if token_file is None else token_file
    if token is not None and not Path(token).is_file():
        raise ValueError(f"the token file {os.fspath(token)!r} does not exist")
    user = _variable("RHEA_USER") if user is None else user
    if user is not None and not USER_NAME.fullmatch(user):
        raise ValueError(f"{user!r} is no user's name: that of a RheaUser is NAME.NAMESPACE")
    are_credentials_given = (needs_tls and credentials_dir is not None) or token_file is not None
    needs_tls = needs_tls or token is not None
    if endpoints is not None:
        # A program that names an http URL itself wants no credentials from its environment.
        urls = [endpoints] if isinstance(endpoints, str) else endpoints
        parsed = _parse("endpoints", urls, needs_tls=are_credentials_given)
    elif listed := _variable("RHEA_ENDPOINTS"):
        parsed = _parse("RHEA_ENDPOINTS", _gateways_in(listed), needs_tls=needs_tls)
    else:
        path = directory / "endpoints"
        parsed = _parse(str(path), _read_endpoints(path), needs_tls=needs_tls)
    return parsed, Credentials(directory, None if token is None else Path(token), user)


def _variable(name: str) -> str | None:
    if (value := os.environ.get(name)) is not None and not value.strip():
        raise ValueError(f"{name} is empty: give it a value, or unset it")
    return value


def _gateways_in(listed: str) -> list[str]:
    """Leaves out the addresses of PD, which are for the Node.js client and rheactl."""
    if "@" in listed:
        raise ValueError("RHEA_ENDPOINTS: an endpoint must not have a user name or password")
    urls = [entry for entry in map(str.strip, listed.split(",")) if not PD_ADDRESS.fullmatch(entry)]
    for url in urls:
        if not GATEWAY_URL.fullmatch(url):
            raise ValueError(f"RHEA_ENDPOINTS: {url!r} is neither a gateway's URL nor PD's host:port")
    if not urls:
        raise ValueError("RHEA_ENDPOINTS has only addresses of PD, but this program needs a gateway: add its URL")
    return urls


def _read_endpoints(path: Path) -> list[str]:
    try:
        text = path.read_text("utf8").strip()
    except OSError as error:
        advice = "give the URL of a gateway, set RHEA_ENDPOINTS, or mount a RheaUser's Secret"
        raise ValueError(f"there are no endpoints: {advice}: {error}") from error
    if not text:
        raise ValueError(f"{path} is empty, because the cluster has no gateway: set its spec.gateway")
    return text.split(",")


def _parse(source: str, urls: Sequence[str], *, needs_tls: bool) -> list[Endpoint]:
    try:
        parsed = [Endpoint(url) for url in urls]
    except ValueError as error:
        raise ValueError(f"{source}: {error}") from None
    if not parsed:
        raise ValueError("there are no endpoints: give the URL of a gateway")
    for endpoint in parsed:
        if needs_tls and not endpoint.is_tls:
            raise ValueError(f"{source}: credentials are not sent to {endpoint.url}: use https")
    return parsed
