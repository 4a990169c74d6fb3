"""main.py blocking|asyncio CREDENTIALS_DIR URL...: runs the commands of ../driver.ts with the Python client."""

import asyncio
import json
import os
import queue
import signal
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import datetime

import rheakv
from rheakv import Check, Put

KINDS = {
    rheakv.UnavailableError: "unavailable",
    rheakv.ConditionFailedError: "condition",
    rheakv.CompactedError: "compacted",
    rheakv.HistoryUnavailableError: "history",
    rheakv.PolicyViolationError: "policy",
    rheakv.LockHeldError: "held",
    rheakv.QuotaExceededError: "quota",
    rheakv.LeaseLostError: "lost",
    rheakv.OutcomeUnknownError: "unknown",
    asyncio.CancelledError: "cancelled",
    KeyboardInterrupt: "cancelled",
}
output = threading.Lock()
state = {}
QUERIES = {"held": lambda: state["lease"].held, "isWatchStale": lambda: state["watch"].is_stale}


def parse(line):
    """JSON carries bytes as one character each."""

    def convert(fields):
        for name, value in list(fields.items()):
            if name in ("key", "prefix", "start", "end", "value"):
                fields[name] = value.encode("latin1")
            elif name in ("gets", "deletes"):
                fields[name] = [key.encode("latin1") for key in value]
            elif name == "at":
                fields[name] = datetime.fromisoformat(value)
            elif name.endswith("Ms"):
                fields[name.removesuffix("Ms")] = value / 1000
        return fields

    return json.loads(line, object_hook=convert)


def to_json(value):
    if isinstance(value, bytes):
        return value.decode("latin1")
    if isinstance(value, range):
        return value.start
    if isinstance(value, rheakv.Holder | rheakv.TransactionResult):
        return vars(value)
    if isinstance(value, rheakv.KeyVersion):
        fields = {"kind": value.kind, "version": value.version, "value": value.value, "author": value.author or ""}
        times = {"ttlMs": (value.ttl or 0) * 1000, "timeMs": value.time and round(value.time.timestamp() * 1000)}
        return fields | times | {"isOmitted": value.value_omitted}
    both = {"key": value.key.encode("utf-8", "surrogateescape"), "value": getattr(value, "value", b"")}
    if isinstance(value, rheakv.Change):
        return both | {"kind": value.kind, "previous": value.previous or b""}
    return both | {"version": value.version, "hasTtl": value.ttl is not None}


def emit(c, **message):
    with output:
        sys.stdout.write(json.dumps({"id": c["id"], **message}, default=to_json) + "\n")
        sys.stdout.flush()


def fail(c, error):
    code = getattr(error, "code", None)
    kinds = (kind for base, kind in KINDS.items() if isinstance(error, base))
    kind = next(kinds, "closed" if code == "CLOSED" else "other")
    failed_check = getattr(error, "failed_check", None)
    details = {"failedCheck": failed_check, "isUnknown": isinstance(error, rheakv.OutcomeUnknownError)}
    emit(c, error={"kind": kind, "code": code, "message": f"{type(error).__name__}: {error}", **details})


def succeed(c, result):
    if c["op"] == "listForTxn":
        result, state["check"] = result
    emit(c, result=None if c["op"] == "increment" else result)


def options(c, **names):
    return {parameter: c[name] for parameter, name in names.items() if name in c}


def to_check(c):
    if "saved" in c:
        return state["check"]
    if "version" in c:
        return Check.version(c["key"], c["version"])
    return Check.value(c["key"], c["value"]) if "value" in c else Check.absent(c["key"])


def call(kv, c):
    """Returns what either client does: a result or an awaitable, an iterator or a context manager."""
    key, prefix = c.get("key"), c.get("prefix", "")
    given = options(c, timeout="timeout", ttl="ttl", keep_ttl="keepTtl", if_version="version", if_absent="absent")
    given |= options(c, reverse="reverse", keys_only="keysOnly", previous="previous", position="position")
    given |= options(c, start="start", end="end", limit="limit", stale="stale")
    given |= options(c, holder="holder", wait="wait", gets="gets", deletes="deletes")
    puts = [Put(put["key"], put["value"], **options(put, ttl="ttl", keep_ttl="keepTtl")) for put in c.get("puts", [])]
    return {
        "get": lambda: kv.get(key, **given),
        "history": lambda: kv.history(key, **given),
        "getAt": lambda: kv.get_at(key, c["at"], **given),
        "listAt": lambda: kv.list_at(prefix, c["at"], **given),
        "put": lambda: kv.put(key, c["value"], **given),
        "delete": lambda: kv.delete(key, **given),
        "deletePrefix": lambda: kv.delete_prefix(prefix, **given),
        "sequence": lambda: kv.sequence(key, c["count"], **given),
        "increment": lambda: kv.update(key, lambda old: str(int(old or 0) + 1), **given),
        "list": lambda: kv.list(prefix, **given),
        "listForTxn": lambda: kv.list_for_transaction(prefix, **given),
        "txn": lambda: kv.transaction(checks=map(to_check, c.get("checks", [])), puts=puts, **given),
        "watch": lambda: kv.list_and_watch(prefix, **given) if "list" in c else kv.watch(prefix, key=key, **given),
        "lock": lambda: kv.lock(key, **given),
        "keepAlive": lambda: kv.keep_alive(key, c["value"], **given),
        "holder": lambda: kv.holder(key, **given),
        "observe": lambda: kv.observe(key),
        "close": lambda: kv.close(),
    }[c["op"]]()


def watching(c, started):
    entries, watch = started if "list" in c else ([], started)
    state["watch"] = watch
    emit(c, event={"entries": entries, "changes": [], "position": watch.position})
    return watch


def holding(c, lease):
    is_lock = c["op"] == "lock"
    state.update(lease=lease, check=lease.check if is_lock else Check.version(c["key"], lease.version))
    emit(c, event=lease.token if is_lock else lease.version)


def cached():
    return {"entries": state["cache"].entries(), "isStale": state["cache"].is_stale}


def run_blocking(kv, c):
    try:
        if c["op"] == "cached":
            if "cache" not in state:
                state["cache"] = kv.cache(c["prefix"])
            succeed(c, cached())
            return
        result = QUERIES[c["op"]]() if c["op"] in QUERIES else call(kv, c)
        if c["op"] == "watch":
            for changes in (watch := watching(c, result)):
                emit(c, event={"changes": changes, "position": watch.position})
        elif c["op"] == "observe":
            for holder in result:
                emit(c, event=holder)
        elif c["op"] in ("lock", "keepAlive"):
            with result as lease:
                holding(c, lease)
                lease.wait_lost()
        succeed(c, list(result) if c["op"] in ("list", "listAt") else result)
    except BaseException as error:
        fail(c, error)


def serve_blocking(kv):
    """A command that can be cancelled runs on the main thread, where Ctrl-C interrupts it."""
    commands, threads = queue.Queue(), ThreadPoolExecutor(64)
    cancelled = threading.Event()

    def interrupt(*_):
        if not cancelled.is_set():
            cancelled.set()
            raise KeyboardInterrupt

    def read():
        for c in map(parse, sys.stdin):
            if c["op"] == "cancel":
                cancelled.clear()
                while not cancelled.wait(0.05):  # Python misses a signal that comes just before a wait
                    signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)
                emit(c, result=None)
            elif c.get("isCancellable"):
                commands.put(c)
            else:
                threads.submit(run_blocking, kv, c)
        os._exit(0)

    signal.signal(signal.SIGINT, interrupt)
    threading.Thread(target=read).start()
    while True:
        with suppress(KeyboardInterrupt):
            run_blocking(kv, commands.get())


async def run_async(kv, c):
    try:
        if c["op"] == "watch":
            async for changes in (watch := watching(c, await call(kv, c))):
                emit(c, event={"changes": changes, "position": watch.position})
        elif c["op"] == "observe":
            async for holder in call(kv, c):
                emit(c, event=holder)
        elif c["op"] in ("lock", "keepAlive"):
            async with call(kv, c) as lease:
                holding(c, lease)
                await asyncio.Future()
        elif c["op"] == "cached":
            if "cache" not in state:
                state["cache"] = await kv.cache(c["prefix"])
            succeed(c, cached())
        elif c["op"] in ("list", "listAt"):
            succeed(c, [entry async for entry in call(kv, c)])
        else:
            succeed(c, QUERIES[c["op"]]() if c["op"] in QUERIES else await call(kv, c))
    except BaseException as error:
        fail(c, error)


async def serve_async(kv):
    tasks = {}
    while line := await asyncio.to_thread(sys.stdin.readline):
        c = parse(line)
        if c["op"] == "cancel":
            tasks[c["target"]].cancel()
            emit(c, result=None)
        else:
            tasks[c["id"]] = asyncio.create_task(run_async(kv, c))
    os._exit(0)


mode, directory, *urls = sys.argv[1:]
if mode == "blocking":
    serve_blocking(rheakv.Client(urls or None, credentials_dir=directory or None))
else:
    asyncio.run(serve_async(rheakv.AsyncClient(urls or None, credentials_dir=directory or None)))
