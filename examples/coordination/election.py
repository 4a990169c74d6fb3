"""A leader election.

election.py URL campaign NAME   when it leads, writes its fencing token and name to scheduler/state
election.py URL follow          prints the leader, now and after each change
"""

import sys
from contextlib import suppress

from rheakv import Client, ConditionFailedError, LeaseLostError

kv = Client(sys.argv[1])
if sys.argv[2] == "follow":
    for leader in kv.observe("scheduler"):
        print(f"{leader.token} {leader.name}" if leader else "nobody", flush=True)

name = sys.argv[3]
while True:
    with suppress(LeaseLostError, ConditionFailedError), kv.lock("scheduler", ttl=4, holder=name) as lock:
        # The check stops the write of a leader that was deposed and does not know it yet.
        kv.transaction(checks=[lock.check], puts={"scheduler/state": f"{lock.token} {name}"})
        lock.wait_lost()
