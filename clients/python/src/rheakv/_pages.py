"""Lists, page by page."""

import json
import struct
from itertools import count

from ._errors import CompactedError
from ._gateways import Config, backoff
from ._request import PAGE_TYPE, Request
from ._runtime import now
from ._values import Entry, Json, to_entry

HEAD = struct.Struct(">HIBQ")
"""Of an entry: the lengths of its key, value and version, and its TTL in ms."""
NO_VALUE = 0xFFFFFFFF


def parse_page(body: bytes) -> tuple[list[Entry], Json]:
    """Returns the entries and the other fields, or raises ValueError."""
    at = body.index(b"\n") + 1
    page, entries, unpack, head, size = json.loads(body[:at]), [], HEAD.unpack_from, HEAD.size, len(body)
    while (key_at := at + head) <= size:
        key_length, value_length, version_length, ttl = unpack(body, at)
        value_at = key_at + key_length
        version_at = value_at if value_length == NO_VALUE else value_at + value_length
        at = version_at + version_length
        key, version = body[key_at:value_at].decode("utf-8", "surrogateescape"), body[version_at:at].decode()
        entries.append(Entry(key, body[value_at:version_at], version, ttl / 1000 if ttl else None))
    if at != size:
        raise ValueError("the page ends within an entry")
    return entries, page


class Pages:
    def __init__(self, config: Config, query: Json, limit: int | None = None) -> None:
        if limit is not None and limit < 1:
            raise ValueError(f"limit must be at least 1, not {limit}")
        self._config, self._query, self._remaining = config, query, limit
        self.last: Json = {}
        """What the last page had besides its entries."""
        self.has_more = True
        self._read_at = 0.0

    async def read(self, deadline: float) -> list[Entry]:
        # A cursor lasts a minute, so only a quick caller gets large pages.
        size = 10_000 if self.last and now() - self._read_at < 0.1 else None
        query = {**self._query, "cursor": self.last.get("cursor"), "limit": size, "remaining": self._remaining}
        reply = await self._config.gateways.send(Request.get("kv", query, {"accept": PAGE_TYPE}), deadline)
        if reply.headers["content-type"] == PAGE_TYPE:
            entries, self.last = parse_page(reply.body)
        else:
            self.last = reply.json
            entries = [to_entry(entry) for entry in self.last["entries"]]
        if self._remaining is not None:
            self._remaining -= len(entries)
        self.has_more, self._read_at = "cursor" in self.last, now()
        return entries


async def list_all(config: Config, query: Json, timeout: float | None) -> tuple[list[Entry], Json]:
    """Returns all entries and the last page. It starts again if the snapshot expires."""
    deadline, failures = config.deadline(timeout), count()
    while True:
        pages, entries = Pages(config, query), []
        try:
            while pages.has_more:
                entries += await pages.read(deadline)
            return entries, pages.last
        except CompactedError:
            await config.gateways.sleep(min(backoff(next(failures)), deadline - now()))
