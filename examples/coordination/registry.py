"""A service registry.

registry.py URL register NAME ADDRESS   keeps an instance listed for as long as this process lives
registry.py URL follow                  prints the instances, now and after each change
"""

import json
import sys
from contextlib import suppress

from rheakv import Client, CompactedError, LeaseLostError

kv = Client(sys.argv[1], timeout=120)


def register(name: str, address: str) -> None:
    print(f"registering {name}", flush=True)
    with suppress(LeaseLostError), kv.keep_alive(f"services/{name}", address, ttl=6) as live:
        live.wait_lost()  # renewals wake no follower


def follow() -> None:
    entries, watch = kv.list_and_watch("services/")
    instances = {entry.key: entry.value.decode() for entry in entries}
    print(json.dumps(instances, sort_keys=True), flush=True)
    with suppress(CompactedError):
        for changes in watch:
            for change in changes:
                if change.kind == "put":
                    instances[change.key] = change.value.decode()
                else:
                    instances.pop(change.key, None)
            print(json.dumps(instances, sort_keys=True), flush=True)


while True:
    if sys.argv[2] == "follow":
        follow()
    else:
        register(*sys.argv[3:])
