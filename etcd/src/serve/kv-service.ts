/** etcd's KV and Lease services. */
import { fromLatin1 } from "@rhea/common";
import { toBytes } from "@rhea/proto";
import {
  CompactionRequest,
  DeleteRangeRequest,
  HeaderResponse,
  LeaseGrantRequest,
  LeaseRequest,
  LeaseTimeToLiveResponse,
  PutRequest,
  RangeRequest,
  SortTarget,
} from "@rhea/proto/etcd";
import { Reply } from "../replies/reply.js";
import { HEAP_BYTES, heapBytesOfKey } from "../state/keyspace-state.js";
import { isThorough } from "../state/range.js";
import {
  checkDuplicates,
  deleteOperation,
  has,
  putOperation,
  rangeOperation,
  readTransaction,
  sumOver,
  type Operation,
} from "../state/requests.js";
import { Rights } from "../state/rights.js";
import { single } from "../state/span.js";
import { beginRun, execute } from "../state/transaction.js";
import { ERRORS, decode } from "../status.js";
import { STEP_KEYS, asLongAs, keyCounter, type Work } from "../work.js";
import type { Exchange, Service } from "./exchange.js";
import { RECORD_PRICE, priceOf, priceOfPut, priceOfRevoke } from "./prices.js";

/** A request that lists up to so many keys waits for no other. */
const SHORT_LIST = 100;
/** Memory of an operation or a comparison, decoded and with its part of the answer. It may have come as 5 bytes. */
const PART_BYTES = 1 << 10;

/** How many keys it may list. Without their values keys are copied, and one can be as long as a request: that is never a short list, nor is one that keeps values to sort them. */
function listedBy(operation: Operation): number {
  if (operation.kind !== "range" || operation.span.isSingle || operation.request.countOnly) return 0;
  const { limit, keysOnly, sortTarget } = operation.request;
  return limit <= 0 || keysOnly || sortTarget === SortTarget.BY_VALUE || isThorough(operation.request)
    ? Infinity
    : limit;
}

/** Only where the caller has said so: comparisons alone, or a nested transaction, are linearizable. */
function isSerializable(operation: Operation): boolean {
  const reads = operation.kind === "txn" ? [...operation.success, ...operation.failure] : [operation];
  return reads.length > 0 && reads.every((one) => one.kind === "range" && one.request.serializable);
}

/** Does work that takes much memory, when the keyspace has room for it. */
export function* asList<T>({ replica: { backlog } }: Exchange, work: Work<T>): Work<T> {
  const turn = backlog.beginList();
  try {
    if (turn !== undefined) yield turn;
    return yield* work;
  } finally {
    backlog.endList();
  }
}

/** Reads at one revision while others write. It begins anew if a compaction has taken that away meanwhile. */
function* readAtOneRevision({ replica, outbox }: Exchange, operation: Operation): Work<Reply> {
  const { state } = replica;
  for (;;) {
    const [run, reply] = [beginRun(state, new Rights(state, outbox.call.caller)), Reply.onHeapOf(replica.host)];
    try {
      // Not only at the end: it would keep compacted keys alive, which nothing counts.
      const isWhole = () => run.oldest >= state.record.compactedRevision;
      yield* asLongAs(isWhole, execute(run, operation, reply));
      if (isWhole()) return reply.field(1, replica.header(run.revision));
    } catch (error) {
      if (error !== ERRORS.overtaken) throw error;
    }
  }
}

function* read(exchange: Exchange, operation: Operation): Work<Reply> {
  yield* exchange.begin(isSerializable(operation));
  const work = readAtOneRevision(exchange, operation);
  return yield* sumOver(operation, listedBy) > SHORT_LIST ? asList(exchange, work) : work;
}

const partsOf = (one: Operation): number => 1 + (one.kind === "txn" ? one.compares.length : 0);
const indexedBy = (one: Operation): number => (one.kind === "put" ? heapBytesOfKey(one.request.key.length) : 0);

/** Does a write that may add so many bytes to the heap, or throws `noSpace`. */
export function withRoom({ replica }: Exchange, bytes: number, write: () => Work<Reply>, isPut = true): Work<Reply> {
  const { group, heap, state } = replica;
  const { compactedRevision, sweepFrom } = state.record;
  const isSettled = compactedRevision === state.revision && sweepFrom === null && heap.promisedTo(state) === 0;
  // Deleted keys leave the index only with a compaction at a later revision. A put may make that, if it adds no more than will go.
  const needsRevision = isPut && isSettled && bytes <= state.deletedHeapBytes;
  if (group.isShortOfSpace) throw ERRORS.noSpace;
  if (needsRevision || heap.mayGrow(replica, bytes)) return heap.during(state, bytes, write());
  heap.actions.refused_write++;
  const { limitBytes, tightestStoreId: storeId } = replica.followerRoom;
  if (state.heapBytes + heap.promisedTo(state) + bytes >= limitBytes)
    replica.logger.log(
      "warn",
      "a keyspace takes no puts, since another store has no heap for its index: delete keys and compact, or give that store more memory",
      {
        keyspace: replica.name,
        storeId,
        store: replica.host.stores().find((one) => one.storeId === storeId)?.name,
        limitBytes,
      },
    );
  throw ERRORS.noSpace;
}

export const range: Service = (exchange, request) => read(exchange, rangeOperation(decode(RangeRequest, request)));

export const put: Service = (exchange, request) => {
  const operation = putOperation(decode(PutRequest, request));
  return withRoom(exchange, indexedBy(operation), () =>
    exchange.write("put", request, { price: priceOfPut(exchange, operation) }),
  );
};

export function* deleteRange(exchange: Exchange, request: Uint8Array): Work<Reply> {
  const price = yield* priceOf(exchange, deleteOperation(decode(DeleteRangeRequest, request)));
  return yield* exchange.write("deleteRange", request, { price });
}

export function* txn(exchange: Exchange, request: Uint8Array): Work<Reply> {
  const transaction = readTransaction(request);
  exchange.keep(PART_BYTES * sumOver(transaction, partsOf));
  const puts = has(transaction, "put");
  if (!puts && !has(transaction, "delete")) return yield* read(exchange, transaction);
  if (transaction.success.length > 1 || transaction.failure.length > 1 || isNested(transaction))
    yield* checkDuplicates(transaction);
  const price = yield* priceOf(exchange, transaction);
  const write = () => exchange.write("txn", request, { price });
  return yield* puts ? withRoom(exchange, sumOver(transaction, indexedBy), write) : write();
}

const isNested = ({ success, failure }: ReturnType<typeof readTransaction>): boolean =>
  success[0]?.kind === "txn" || failure[0]?.kind === "txn";

export function* compact(exchange: Exchange, request: Uint8Array): Work<Reply> {
  const { physical } = decode(CompactionRequest, request);
  const { replica } = exchange;
  const reply = yield* exchange.write("compact", request, { price: RECORD_PRICE });
  // A replica that has left gets no more entries, and all its rows will go.
  while (physical && replica.isServing && replica.state.record.sweepFrom !== null) yield* replica.nextEntry();
  return reply;
}

export const grantLease: Service = (exchange, request) => {
  decode(LeaseGrantRequest, request);
  const write = () => exchange.write("grantLease", request, { secret: exchange.replica.host.rng.bytes(8) });
  return withRoom(exchange, HEAP_BYTES.lease, write, false);
};

export const revokeLease: Service = (exchange, request) =>
  exchange.write("revokeLease", request, { price: priceOfRevoke(exchange, decode(LeaseRequest, request).id) });

export const renewLease: Service = (exchange, request) =>
  exchange.write("renewLease", toBytes(LeaseRequest, { id: decode(LeaseRequest, request).id }));

export function* timeToLive(exchange: Exchange, request: Uint8Array): Work<Reply> {
  const { id, keys } = decode(LeaseRequest, request);
  const rights = yield* exchange.begin();
  rights.requireUser();
  return keys ? yield* asList(exchange, withKeys(exchange, rights, id)) : timeLeft(exchange, id);
}

function timeLeft(exchange: Exchange, id: bigint): Reply {
  const { state, group } = exchange.replica;
  const lease = state.leases.get(id);
  if (lease === undefined) return exchange.reply(LeaseTimeToLiveResponse, { id, ttl: -1 });
  const ttl = Math.min(lease.ttlSeconds, Math.max(0, Math.floor((lease.endsAt - group.now()) / 1_000)));
  return exchange.reply(LeaseTimeToLiveResponse, { id, ttl, grantedTtl: lease.ttlSeconds });
}

function* withKeys(exchange: Exchange, rights: Rights, id: bigint): Work<Reply> {
  const { replica } = exchange;
  const { reply, held } = yield* replica.betweenEntries(() => ({
    reply: timeLeft(exchange, id),
    held: [...(replica.state.leases.get(id)?.keys ?? [])],
  }));
  const endsStep = keyCounter();
  for (const { key } of held) {
    rights.requireRead(single(key));
    if (reply.field(5, fromLatin1(key)).isTooLarge) break;
    if (endsStep(key)) yield;
  }
  return reply;
}

export function* listLeases(exchange: Exchange): Work<Reply> {
  (yield* exchange.begin()).requireRoot();
  return yield* asList(exchange, allLeases(exchange));
}

function* allLeases(exchange: Exchange): Work<Reply> {
  const reply = exchange.reply(HeaderResponse, {});
  for (const [at, { id }] of [...exchange.replica.state.leases.values()].entries()) {
    reply.field(2, toBytes(LeaseRequest, { id }));
    if (at % STEP_KEYS === 0) yield;
  }
  return reply;
}
