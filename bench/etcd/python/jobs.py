"""Runs some of the jobs of ../load/jobs with asyncio. Usage: jobs.py rhea|etcd ENDPOINT,... JOB CALLERS SECONDS"""

import asyncio
import json
import random
import sys
import time
from collections.abc import Awaitable, Callable

import aetcd

import rheakv

KEYS, PREFIX = 20_000, b"jobs/k/"

type Step = Callable[[bytes], Awaitable[object]]
"""Takes a key that no other caller uses."""


def expect(found: int, wanted: int) -> None:
    if found != wanted:
        raise RuntimeError(f"found {found} instead of {wanted}")


def three(key: bytes) -> dict[bytes, bytes]:
    return {b"jobs/t/%s/%d" % (key, n): random.randbytes(100) for n in range(3)}


def rhea_steps(endpoint: str) -> dict[str, Step]:
    kv = rheakv.AsyncClient(endpoint)

    async def get(key: bytes) -> None:
        expect(len((await kv.get(key)).value), 100)

    async def list_all(_: bytes) -> None:
        expect(len([entry.value async for entry in kv.list(PREFIX)]), KEYS)

    return {
        "put": lambda key: kv.put(key, random.randbytes(100)),
        "get": get,
        "txn": lambda key: kv.transaction(puts=three(key)),
        "list": list_all,
    }


def etcd_steps(endpoint: str) -> dict[str, Step]:
    host, port = endpoint.split(":")
    kv = aetcd.Client(host, int(port), options={"grpc.max_receive_message_length": -1})

    async def get(key: bytes) -> None:
        expect(len((await kv.get(key)).value), 100)

    async def list_all(_: bytes) -> None:
        expect(len([entry.value for entry in await kv.get_prefix(PREFIX)]), KEYS)

    return {
        "put": lambda key: kv.put(key, random.randbytes(100)),
        "get": get,
        "txn": lambda key: kv.transaction([], [kv.transactions.put(*pair) for pair in three(key).items()], []),
        "list": list_all,
    }


async def main(client: str, endpoints: str, job: str, callers: int, seconds: float) -> None:
    step = {"rhea": rhea_steps, "etcd": etcd_steps}[client](endpoints.split(",")[0])[job]
    await step(PREFIX + b"00000")  # connects

    async def call(caller: int) -> int:
        steps = 0
        while time.monotonic() < began + seconds:
            await step(PREFIX + b"%05d" % (random.randrange(KEYS // callers) * callers + caller))
            steps += 1
        return steps

    began = time.monotonic()
    steps = sum(await asyncio.gather(*map(call, range(callers))))
    elapsed, cpu_us = time.monotonic() - began, time.process_time() * 1e6
    print(json.dumps({"steps": steps, "perSec": steps / elapsed, "clientCpuUs": cpu_us}))


asyncio.run(main(*sys.argv[1:4], int(sys.argv[4]), float(sys.argv[5])))
