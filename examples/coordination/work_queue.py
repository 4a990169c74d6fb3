"""work_queue.py URL NAME: a worker. It runs the jobs under queue/jobs/, and records each under queue/results/.

A job's value is the number of seconds that it takes. A job whose worker dies runs again, but is recorded once.
"""

import asyncio
import sys
from contextlib import suppress

from rheakv import AsyncClient, Check, CompactedError, ConditionFailedError, Entry, LeaseLostError, OutcomeUnknownError


async def run(kv: AsyncClient, job: Entry, worker: str) -> None:
    claim, result = (job.key.replace("jobs", folder, 1) for folder in ("claims", "results"))
    async with kv.keep_alive(claim, worker, ttl=4, if_absent=True) as live:
        await asyncio.sleep(int(job.value))  # the work, which is cancelled if the claim is lost
        checks = [Check.version(claim, live.version), Check.version(job.key, job.version)]
        await kv.transaction(checks=checks, deletes=[job.key], puts={result: worker})


async def main(url: str, worker: str) -> None:
    async with AsyncClient(url, timeout=120) as kv:
        while True:
            entries, watch = await kv.list_and_watch("queue/", end="queue/results/")  # claims, then jobs
            keys = {entry.key for entry in entries}
            jobs = [entry for entry in entries if entry.key.startswith("queue/jobs/")]
            free = [job for job in jobs if job.key.replace("jobs", "claims", 1) not in keys]
            # After an unknown outcome, the next list shows what has happened, and a claim that is left expires.
            with suppress(ConditionFailedError, LeaseLostError, CompactedError, OutcomeUnknownError):
                if free:
                    await run(kv, free[0], worker)
                else:
                    await anext(aiter(watch))  # until a job arrives or a claim ends


asyncio.run(main(*sys.argv[1:]))
