"""Watches of keys and locks."""

from collections.abc import AsyncGenerator
from contextlib import aclosing
from dataclasses import replace

from ._gateways import Gateways
from ._request import Request
from ._values import Change, Data, Holder, to_change, to_holder


class AsyncWatch:
    """A position in the changes of a range. It has a connection only during a loop over it, so it needs no closing.

    The loop gets each change once, in lists of whole transactions, and outlasts any outage. After CompactedError, call
    `list_and_watch` again. Only one loop may run at a time. A later loop goes on where the earlier one stopped.
    """

    def __init__(self, gateways: Gateways, request: Request, position: str) -> None:
        self._gateways, self._request = gateways, request
        self.position = position
        """After the changes that were last yielded. Save it to resume in another process."""

    async def __aiter__(self) -> AsyncGenerator[list[Change]]:
        request = replace(self._request, headers={"Last-Event-ID": self.position})
        async with aclosing(self._gateways.follow(request)) as events:
            async for event, data in events:
                self.position = event.id
                if data.get("changes"):
                    yield [to_change(change) for change in data["changes"]]


async def observe(gateways: Gateways, name: Data) -> AsyncGenerator[Holder | None]:
    last: Holder | None = Holder("", -1)
    async with aclosing(gateways.follow(Request.on_key("GET", "watch-lock", name))) as events:
        async for event, data in events:
            if event.name == "holder" and to_holder(data) != last:
                yield (last := to_holder(data))
