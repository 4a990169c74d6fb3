"""A small client of Rhea, as docs/guides/grpc.md describes it. It makes one call at a time: give each thread its own.

Keys and values are bytes.
"""

import json
import logging
import os
import queue
import random
import threading
import time

import grpc
import kv_pb2 as kv
import meta_pb2 as meta
import pd_pb2 as pd
import services_pb2_grpc as services

PROTOCOL_VERSION = 1
MAX_KEY_BYTES = 4096
ATTEMPT_SECONDS = 2.0
CHANNEL_OPTIONS = [
    ("grpc.max_receive_message_length", 16 << 20),
    ("grpc.max_reconnect_backoff_ms", 1000),
    ("grpc.enable_http_proxy", 0),
]

# The groups of the table in docs/guides/grpc.md. Any other code is final.
MOVED = {"EPOCH_NOT_MATCH", "KEY_NOT_IN_REGION"}
ELSEWHERE = {"NOT_LEADER", "LEADER_NOT_AVAILABLE", "REGION_NOT_FOUND", "CLUSTER_MISMATCH"}
LATER = {
    "SERVER_BUSY", "DISK_FULL", "VERSION_UNSUPPORTED", "PROPOSAL_DROPPED", "STALE_COMMAND", "CONF_CHANGE_BUSY",
    "TRANSFER_FAILED",
}
BROKEN = {
    "UNAVAILABLE", "SHUTTING_DOWN", "DEADLINE_EXCEEDED", "CANCELLED", "CORRUPTION", "DISK_FAILED", "DISK_LOST",
    "STALE_IDENTITY",
}
OF_PD = {"PD_NOT_LEADER", "NOT_BOOTSTRAPPED"}
RETRIED = MOVED | ELSEWHERE | LATER | BROKEN | OF_PD

log = logging.getLogger("rhea")


class RheaError(Exception):
    """`code` is one of docs/reference/errors.md. `maybe_applied`: the write that failed may have taken effect."""

    def __init__(self, wire):
        super().__init__(f"{wire.code}: {wire.message}")
        self.wire = wire
        self.code = wire.code
        self.maybe_applied = False


def _error(code, message):
    return RheaError(meta.Error(code=code, message=message))


def _from_status(status):
    """A call that fails as a whole has Rhea's error in a trailer, unless it never got there."""
    for name, value in status.trailing_metadata() or ():
        if name == "rhea-error-bin":
            packed = json.loads(value)
            return _error(packed["code"], packed["message"])
    return _error("UNAVAILABLE", status.details())


def _checked(message):
    if message.HasField("error"):
        raise RheaError(message.error)
    return message


def _value(message):
    """An empty value is not an absent one."""
    return message.value if message.HasField("value") else None


def _holds(region, key):
    return region.start_key <= key and (not region.end_key or key < region.end_key)


def _epoch(region):
    return region.epoch.version, region.epoch.conf_ver


def _key_after(key):
    """The least key above this one; None if there is none."""
    if len(key) < MAX_KEY_BYTES:
        return key + b"\0"
    key = key.rstrip(b"\xff")
    return key[:-1] + bytes([key[-1] + 1]) if key else None


class Stream:
    """The stream to one store."""

    def __init__(self, channel):
        self._channel = channel
        self._requests = queue.SimpleQueue()
        self._responses = queue.SimpleQueue()
        self._id = 0
        self._call = services.KvStub(channel).Operations(iter(self._requests.get, None))
        threading.Thread(target=self._listen, daemon=True).start()

    def greet(self, hello):
        self._requests.put(kv.KvRequests(hello=hello))
        _checked(next(one.hello for one in self._received() if one.HasField("hello")))

    def ask(self, region, operation):
        self._id += 1
        operations = kv.RegionOperations(
            region_id=region.region_id,
            conf_ver=region.epoch.conf_ver,
            version=region.epoch.version,
            operations=[kv.KvOperation(id=self._id, **operation)],
        )
        self._requests.put(kv.KvRequests(regions=[operations]))
        # Passes over signs of life, and late answers to attempts that were given up.
        result = _checked(next(one for got in self._received() for one in got.results if one.id == self._id))
        return result.read if "read" in operation else _checked(kv.CommandResult.FromString(result.command_result))

    def close(self):
        self._requests.put(None)
        self._channel.close()

    def _listen(self):
        try:
            for response in self._call:
                self._responses.put(response)
            self._responses.put(_error("UNAVAILABLE", "the store ended the stream"))
        except grpc.RpcError as status:
            self._responses.put(_from_status(status))

    def _received(self):
        end = time.monotonic() + ATTEMPT_SECONDS
        while True:
            try:
                response = self._responses.get(timeout=max(0, end - time.monotonic()))
            except queue.Empty:
                raise _error("DEADLINE_EXCEEDED", f"no answer within {ATTEMPT_SECONDS} s") from None
            if isinstance(response, RheaError):
                # Whatever ended the stream, an operation on it may have been applied.
                raise response if response.code == "PERMISSION_DENIED" else _error("UNAVAILABLE", str(response))
            yield response


class Client:
    """Connects with the first call.

    `members`: host:port of all members of PD. `tls`: a folder with ca.crt, tls.crt and tls.key.
    `timeout`: the seconds after which a call begins no further attempt.
    """

    def __init__(self, members, tls=None, timeout=10.0):
        self._credentials = None if tls is None else _credentials(tls)
        self._members = [self._dial(address) for address in members]
        self._timeout = timeout
        self._header = pd.PdHeader()
        self._client_id = os.urandom(16)
        self._seq = 0
        self._regions = []
        self._leaders = {}  # region id -> store id
        self._addresses = {}  # by store id
        self._streams = {}  # by store id

    def close(self):
        for one in [*self._members, *self._streams.values()]:
            one.close()

    def get(self, key):
        """The value, or None."""
        return _value(self._read(kv.READ_GET, key)[1])

    def ttl(self, key):
        """The ms until the key expires; 0 if it never does, None if it is absent."""
        _, result = self._read(kv.READ_TTL, key)
        return result.ttl_ms if result.exists else None

    def scan(self, start, end, page_rows=256):
        """Yields (key, value) of [start, end). An empty end is the end of the keyspace."""
        while start is not None and (not end or start < end):
            region, page = self._read(kv.READ_SCAN, start, end_key=end, limit=page_rows)
            yield from ((entry.key, entry.value) for entry in page.entries)
            if page.more:
                start = _key_after(page.last_key if page.HasField("last_key") else page.entries[-1].key)
            else:
                start = region.end_key or None

    def put(self, key, value, ttl_ms=0):
        self._write(kv.CMD_PUT, key, value=value, ttl_ms=ttl_ms)

    def put_if_absent(self, key, value):
        """The value that was there, or None if this one was written."""
        return _value(self._write(kv.CMD_PUT_IF_ABSENT, key, value=value))

    def get_and_put(self, key, value):
        return _value(self._write(kv.CMD_GET_AND_PUT, key, value=value))

    def compare_and_put(self, key, expect, update):
        """Whether it wrote. `expect` None: only if the key is absent."""
        return self._write(kv.CMD_COMPARE_AND_PUT, key, expect=expect, value=update).applied

    def merge(self, key, value):
        self._write(kv.CMD_MERGE, key, value=value)

    def delete(self, key):
        self._write(kv.CMD_DELETE, key)

    def get_sequence(self, key, step=1):
        result = self._write(kv.CMD_GET_SEQUENCE, key, step=step)
        return range(result.sequence_start, result.sequence_end)

    def get_with_revision(self, key):
        """(value, revision), or None."""
        _, result = self._call(key, read=kv.Read(kind=kv.READ_MULTI_GET, keys=[key], with_revisions=True))
        return next(((entry.value, entry.revision) for entry in result.entries), None)

    def transaction(self, entries):
        """Applies KeyValues atomically, in any regions. Returns whether all checks held, and the TxnResult."""
        command = self._command(kv.CMD_TRANSACTION, entries=entries, cross_region=True)
        _, result = self._call(max(entry.key for entry in entries), command=command)
        return result.applied, kv.TxnResult.FromString(result.value)

    def _read(self, kind, key, **fields):
        return self._call(key, read=kv.Read(kind=kind, key=key, **fields))

    def _write(self, kind, key, **fields):
        return self._call(key, command=self._command(kind, key=key, **fields))[1]

    def _command(self, kind, **fields):
        # The identity is made once, outside of the retries. With one call at a time, no lower seq is outstanding.
        self._seq += 1
        identity = dict(client_id=self._client_id, seq=self._seq, lowest_outstanding=self._seq)
        return kv.Command(kind=kind, issued_at=int(time.time() * 1000), **identity, **fields)

    def _call(self, key, read=None, command=None):
        """Tries until the time is over. Returns the region that answered, and its answer."""
        end = time.monotonic() + self._timeout
        maybe_applied = False
        pause = 0.01
        while True:
            region = store_id = None
            is_sent = False
            try:
                region = self._region(key)
                store_id = self._leaders.get(region.region_id) or random.choice(region.peers).store_id
                stream = self._stream(store_id)
                is_sent = command is not None
                operation = {"command": command.SerializeToString()} if is_sent else {"read": read}
                answer = stream.ask(region, operation)
                self._leaders[region.region_id] = store_id
                return region, answer
            except RheaError as error:
                log.info("region %s, store %s: %s", region and region.region_id, store_id, error)
                # A new time of issue is safe only while it is certain that no attempt was applied.
                reissues = error.wire.issue_at != 0 and not maybe_applied
                if reissues:
                    command.issued_at = error.wire.issue_at
                elif is_sent and (error.wire.maybe_applied or error.code in BROKEN or error.code == "INTERNAL"):
                    maybe_applied = True
                if not (reissues or error.code in RETRIED) or time.monotonic() > end:
                    error.maybe_applied = maybe_applied
                    raise
                if region is not None and error.code in MOVED | ELSEWHERE | BROKEN:
                    self._reroute(key, region, store_id, error.wire)
                time.sleep(max(random.uniform(0, pause), error.wire.retry_after_ms / 1000))
                pause = min(2 * pause, 0.5)

    def _reroute(self, key, region, store_id, error):
        """Learns from a failed attempt where the next one should go."""
        if error.code in BROKEN and store_id in self._streams:
            self._streams.pop(store_id).close()
        for current in error.current_regions:
            self._learn(current)
        if error.code in MOVED and region not in self._regions:
            return
        self._leaders[region.region_id] = error.leader.store_id
        if error.leader_address:
            self._addresses[error.leader.store_id] = error.leader_address
            return
        try:
            self._look_up(key)
        except RheaError as failure:
            log.info("going on with the known replicas: %s", failure)

    def _region(self, key):
        if not any(_holds(region, key) for region in self._regions):
            self._look_up(key)
        for region in self._regions:
            if _holds(region, key):
                return region
        raise _error("REGION_NOT_FOUND", "PD has not heard of the latest split yet")

    def _look_up(self, key):
        stub = services.PdStub(self._members[0])
        try:
            if self._header.cluster_id == 0:
                info = stub.ClusterInfo(pd.ClusterInfoRequest(header=self._header), timeout=ATTEMPT_SECONDS)
                self._header.cluster_id = info.cluster_id
            answer = stub.GetRegion(pd.GetRegionRequest(header=self._header, key=key), timeout=ATTEMPT_SECONDS)
        except grpc.RpcError as status:
            self._members.append(self._members.pop(0))
            raise _from_status(status) from None
        self._addresses.update((store.store_id, store.address) for store in answer.stores)
        for route in answer.routes:
            self._learn(route.region)
            self._leaders.setdefault(route.region.region_id, route.leader.store_id)

    def _learn(self, region):
        """Takes a region in, in place of those that it overlaps, unless one of those is newer."""
        overlapped = [old for old in self._regions if _holds(old, region.start_key) or _holds(region, old.start_key)]
        if all(_epoch(old) <= _epoch(region) for old in overlapped):
            self._regions = [old for old in self._regions if old not in overlapped] + [region]

    def _stream(self, store_id):
        if store_id not in self._streams:
            if store_id not in self._addresses:
                raise _error("UNAVAILABLE", f"the address of store {store_id} is not known")
            stream = Stream(self._dial(self._addresses[store_id]))
            hello = kv.ClientHello(
                protocol_version=PROTOCOL_VERSION, cluster_id=self._header.cluster_id, client_id=self._client_id
            )
            try:
                stream.greet(hello)
            except RheaError:
                stream.close()
                raise
            self._streams[store_id] = stream
        return self._streams[store_id]

    def _dial(self, address):
        if self._credentials is None:
            return grpc.insecure_channel(address, CHANNEL_OPTIONS)
        return grpc.secure_channel(address, self._credentials, CHANNEL_OPTIONS)


def _credentials(folder):
    def read(name):
        with open(os.path.join(folder, name), "rb") as file:
            return file.read()

    return grpc.ssl_channel_credentials(read("ca.crt"), read("tls.key"), read("tls.crt"))
