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
import { Authorizer } from "../state/authorizer.js";
import { single } from "../state/span.js";
import { beginRun, execute } from "../state/transaction.js";
import { ERRORS, decode } from "../status.js";
import { STEP_KEYS, asLongAs, keyCounter, type Work } from "../work.js";
import type { CallContext, Service } from "./call-context.js";
import { RECORD_PRICE, costOf, costOfPut, costOfRevoke } from "./write-cost.js";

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
export function* asList<T>({ replica: { backlog } }: CallContext, work: Work<T>): Work<T> {
  const turn = backlog.beginList();
  try {
    if (turn !== undefined) yield turn;
    return yield* work;
  } finally {
    backlog.endList();
  }
}

/** Reads at one revision while others write. It begins anew if a compaction has taken that away meanwhile. */
function* readAtOneRevision({ replica, outbox }: CallContext, operation: Operation): Work<Reply> {
  const { state } = replica;
  for (;;) {
    const [run, reply] = [beginRun(state, new Authorizer(state, outbox.call.caller)), Reply.onHeapOf(replica.host)];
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

function* read(context: CallContext, operation: Operation): Work<Reply> {
  yield* context.begin(isSerializable(operation));
  const work = readAtOneRevision(context, operation);
  return yield* sumOver(operation, listedBy) > SHORT_LIST ? asList(context, work) : work;
}

const partsOf = (one: Operation): number => 1 + (one.kind === "txn" ? one.compares.length : 0);
const indexedBy = (one: Operation): number => (one.kind === "put" ? heapBytesOfKey(one.request.key.length) : 0);

/** Does a write that may add so many bytes to the heap, or throws `noSpace`. */
export function withRoom({ replica }: CallContext, bytes: number, write: () => Work<Reply>, isPut = true): Work<Reply> {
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

export const range: Service = (context, request) => read(context, rangeOperation(decode(RangeRequest, request)));

export const put: Service = (context, request) => {
  const operation = putOperation(decode(PutRequest, request));
  return withRoom(context, indexedBy(operation), () =>
    context.write("put", request, { cost: costOfPut(context, operation) }),
  );
};

export function* deleteRange(context: CallContext, request: Uint8Array): Work<Reply> {
  const cost = yield* costOf(context, deleteOperation(decode(DeleteRangeRequest, request)));
  return yield* context.write("deleteRange", request, { cost });
}

export function* txn(context: CallContext, request: Uint8Array): Work<Reply> {
  const transaction = readTransaction(request);
  context.keep(PART_BYTES * sumOver(transaction, partsOf));
  const puts = has(transaction, "put");
  if (!puts && !has(transaction, "delete")) return yield* read(context, transaction);
  if (transaction.success.length > 1 || transaction.failure.length > 1 || isNested(transaction))
    yield* checkDuplicates(transaction);
  const cost = yield* costOf(context, transaction);
  const write = () => context.write("txn", request, { cost });
  return yield* puts ? withRoom(context, sumOver(transaction, indexedBy), write) : write();
}

const isNested = ({ success, failure }: ReturnType<typeof readTransaction>): boolean =>
  success[0]?.kind === "txn" || failure[0]?.kind === "txn";

export function* compact(context: CallContext, request: Uint8Array): Work<Reply> {
  const { physical } = decode(CompactionRequest, request);
  const { replica } = context;
  const reply = yield* context.write("compact", request, { cost: RECORD_PRICE });
  // A replica that has left gets no more entries, and all its rows will go.
  while (physical && replica.isServing && replica.state.record.sweepFrom !== null) yield* replica.nextEntry();
  return reply;
}

export const grantLease: Service = (context, request) => {
  decode(LeaseGrantRequest, request);
  const write = () => context.write("grantLease", request, { secret: context.replica.host.rng.bytes(8) });
  return withRoom(context, HEAP_BYTES.lease, write, false);
};

export const revokeLease: Service = (context, request) =>
  context.write("revokeLease", request, { cost: costOfRevoke(context, decode(LeaseRequest, request).id) });

export const renewLease: Service = (context, request) =>
  context.write("renewLease", toBytes(LeaseRequest, { id: decode(LeaseRequest, request).id }));

export function* timeToLive(context: CallContext, request: Uint8Array): Work<Reply> {
  const { id, keys } = decode(LeaseRequest, request);
  const rights = yield* context.begin();
  rights.requireUser();
  return keys ? yield* asList(context, withKeys(context, rights, id)) : timeLeft(context, id);
}

function timeLeft(context: CallContext, id: bigint): Reply {
  const { state, group } = context.replica;
  const lease = state.leases.get(id);
  if (lease === undefined) return context.reply(LeaseTimeToLiveResponse, { id, ttl: -1 });
  const ttl = Math.min(lease.ttlSeconds, Math.max(0, Math.floor((lease.endsAt - group.now()) / 1_000)));
  return context.reply(LeaseTimeToLiveResponse, { id, ttl, grantedTtl: lease.ttlSeconds });
}

function* withKeys(context: CallContext, rights: Authorizer, id: bigint): Work<Reply> {
  const { replica } = context;
  const { reply, held } = yield* replica.betweenEntries(() => ({
    reply: timeLeft(context, id),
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

export function* listLeases(context: CallContext): Work<Reply> {
  (yield* context.begin()).requireRoot();
  return yield* asList(context, allLeases(context));
}

function* allLeases(context: CallContext): Work<Reply> {
  const reply = context.reply(HeaderResponse, {});
  for (const [at, { id }] of [...context.replica.state.leases.values()].entries()) {
    reply.field(2, toBytes(LeaseRequest, { id }));
    if (at % STEP_KEYS === 0) yield;
  }
  return reply;
}
