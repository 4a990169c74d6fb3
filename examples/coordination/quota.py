"""quota.py URL NAME: creates quota/NAME unless quota/ has ten keys, and prints "admitted" or "refused"."""

import sys
from contextlib import suppress

from rheakv import Client, ConditionFailedError


def admit(kv: Client, name: str) -> bool:
    while True:
        entries, unchanged = kv.list_for_transaction("quota/")
        if len(entries) >= 10:
            return any(entry.key == f"quota/{name}" for entry in entries)
        with suppress(ConditionFailedError):  # a key under the prefix was added, changed or removed since the list
            kv.transaction(checks=[unchanged], puts={f"quota/{name}": ""})
            return True


print("admitted" if admit(Client(sys.argv[1], timeout=120), sys.argv[2]) else "refused")
