/**
 * etcd's RangeStream: one Range as a series of messages, all at one revision. The header, `more` and `count` come with
 * the last. Only the next few chunks are in memory, however large the range is.
 *
 * Unlike a Range's response, a message holds its values and is written in one piece. An error, such as a compaction,
 * therefore always falls between two messages, where a client can read its status.
 */
import { Queue } from "@rhea/common/admission";
import { RangeRequest, SortOrder, SortTarget } from "@rhea/proto/etcd";
import type { LoadedRows } from "../host.js";
import type { QueuedCall } from "../replies/backlog.js";
import { Reply } from "../replies/reply.js";
import { Authorizer } from "../state/authorizer.js";
import { liveAt } from "../state/key-index.js";
import { RANGE_FIELD, encodeKeys, hasRevisionFilters, requireRevision, type Found } from "../state/range.js";
import { rangeOperation, type OperationOf } from "../state/requests.js";
import { BATCH_WEIGHT, ROW_WEIGHT } from "../state/version-prefetcher.js";
import { CODE, ERRORS, EtcdError, decode } from "../status.js";
import { keyCounter, waitFor, type Work } from "../work.js";
import type { CallContext } from "./call-context.js";
import { withRangeSlot } from "./kv-service.js";

/** Of each chunk after the first, while memory is plentiful. Fewer chunks take less CPU time. */
const LONG_CHUNK_WEIGHT = 4 * BATCH_WEIGHT;
/** No further chunk is begun while this much is held. */
const READ_AHEAD_WEIGHT = 2 * LONG_CHUNK_WEIGHT;

const UNSUPPORTED = {
  order: new EtcdError(CODE.unimplemented, "RangeStream does not support custom sort orders"),
  filters: new EtcdError(CODE.unimplemented, "RangeStream does not support revision filters"),
} as const;

/** The keys of one message. */
interface Chunk {
  readonly found: readonly Found[];
  /** An upper bound for the memory of its rows. */
  readonly weight: number;
  readonly isLast: boolean;
  /** Only in the last: the limit or `count_only` has left keys out. */
  readonly hasMore: boolean;
}

interface LoadingChunk extends Chunk {
  readonly rows: Promise<LoadedRows | undefined> | undefined;
}

export function* rangeStream(context: CallContext, bytes: Uint8Array): Work<Reply> {
  const operation = rangeOperation(decode(RangeRequest, bytes));
  const { sortOrder, sortTarget, serializable, revision } = operation.request;
  if (sortOrder === SortOrder.DESCEND || sortTarget !== SortTarget.BY_KEY) throw UNSUPPORTED.order;
  if (hasRevisionFilters(operation.request)) throw UNSUPPORTED.filters;
  (yield* context.begin(serializable)).requireRead(operation.span);
  context.outbox.sendsWholeMessages = true;
  for (;;) {
    const stream = new RangeStream(context, operation);
    try {
      return yield* stream.send();
    } catch (error) {
      // As a Range does, a read of the present restarts if it is compacted before it has sent anything.
      if (error !== ERRORS.compacted || revision > 0 || stream.sentKeys > 0) throw error;
    } finally {
      stream.close();
    }
  }
}

/** One attempt, at one revision. Its loading chunks count against the backlog, as the outbox's messages do. */
class RangeStream implements QueuedCall {
  sentKeys = 0;
  readonly #context: CallContext;
  readonly #operation: OperationOf<"range">;
  readonly #headerRevision: number;
  readonly #revision: number;
  /** Yields undefined to let others run. It ends after the last chunk. */
  readonly #chunks: Iterator<Chunk | undefined, void>;
  /** The next chunk of `#chunks`, if there was no memory to load it. */
  #upcoming: Chunk | undefined;
  readonly #loading = new Queue<LoadingChunk>();
  /** Reserved in the backlog. */
  #weight = 0;

  constructor(context: CallContext, operation: OperationOf<"range">) {
    const { state } = context.replica;
    requireRevision(state, operation.request.revision, state.revision);
    this.#context = context;
    this.#operation = operation;
    this.#headerRevision = state.revision;
    this.#revision = operation.request.revision > 0 ? operation.request.revision : state.revision;
    this.#chunks = this.#walk();
  }

  /** Sends all messages but the last, which it returns. */
  *send(): Work<Reply> {
    const { outbox, replica } = this.#context;
    for (;;) {
      yield* this.#loading.length === 0 ? withRangeSlot(this.#context, this.#readAhead()) : this.#readAhead();
      const chunk = this.#loading.shift();
      if (chunk === undefined) throw new RangeError("a range has ended without its last chunk");
      const rows = chunk.rows && (yield* waitFor(chunk.rows));
      const count = chunk.hasMore
        ? yield* replica.state.index.count(this.#operation.span, this.#revision)
        : this.sentKeys + chunk.found.length;
      yield* outbox.flushed();
      const response = this.#encode(chunk, rows);
      if (chunk.isLast)
        response
          .field(RANGE_FIELD.header, replica.header(this.#headerRevision))
          .number(RANGE_FIELD.more, Number(chunk.hasMore && !this.#operation.request.countOnly))
          .number(RANGE_FIELD.count, count);
      const message = new Reply().field(1, response);
      if (chunk.isLast) return message;
      this.sentKeys += chunk.found.length;
      outbox.send(message);
      this.#release(chunk.weight);
      yield;
    }
  }

  close(): void {
    if (this.#weight > 0) this.#release(this.#weight);
  }

  /** Always true, because a client that stops reading stalls the outbox, whose abort also ends this. */
  hasProgressed(): boolean {
    return true;
  }

  abort(): void {
    this.#context.outbox.abort();
  }

  #release(weight: number): void {
    this.#weight -= weight;
    this.#context.replica.backlog.remove(this, weight, this.#weight === 0);
  }

  /** Begins to load the next chunk, and further ones while the keyspace can spare their memory. */
  *#readAhead(): Work<void> {
    const { backlog } = this.#context.replica;
    while (this.#weight < READ_AHEAD_WEIGHT) {
      const { done, value: chunk } = this.#upcoming === undefined ? this.#chunks.next() : { value: this.#upcoming };
      if (done === true) return;
      if (chunk === undefined) {
        yield;
        continue;
      }
      this.#upcoming = chunk;
      if (this.#loading.length > 0 && !backlog.canSpare(chunk.weight)) return;
      if (!backlog.add(this, chunk.weight)) throw ERRORS.tooManyRequests;
      this.#upcoming = undefined;
      this.#weight += chunk.weight;
      this.#loading.push({ ...chunk, rows: this.#load(chunk) });
    }
  }

  /** Only a range of one chunk goes through the store's cache. Longer ones would evict the hot rows of all tenants. */
  #load({ found, isLast }: Chunk): LoadingChunk["rows"] {
    if (this.#operation.request.keysOnly) return undefined;
    const { prefetcher } = this.#context.replica;
    const versions = found.map(({ version }) => version);
    const isOnly = isLast && this.sentKeys === 0 && this.#loading.length === 0;
    return isOnly ? prefetcher.load(versions)?.then(() => undefined) : prefetcher.hold(versions);
  }

  /** The checks also cover the walk and the count, which miss keys once their revision is compacted. */
  #encode({ found }: Chunk, rows: LoadedRows | undefined): Reply {
    const { replica, outbox } = this.#context;
    new Authorizer(replica.state, outbox.call.caller).requireRead(this.#operation.span);
    requireRevision(replica.state, this.#revision, this.#headerRevision);
    const response = new Reply();
    if (this.#operation.request.keysOnly) return response.raw(encodeKeys(found));
    for (const [at, { version }] of found.entries()) response.field(RANGE_FIELD.kvs, replica.read(version, rows?.(at)));
    return response;
  }

  /** A chunk is complete once the next key is known, so the last is empty only if it is the only one. */
  *#walk(): Generator<Chunk | undefined, void> {
    const { span, request } = this.#operation;
    const { backlog, state } = this.#context.replica;
    const shouldYield = keyCounter();
    let maxWeight = BATCH_WEIGHT;
    let left = request.countOnly ? 0 : request.limit > 0 ? request.limit : Infinity;
    let [found, weight]: [Found[], number] = [[], ROW_WEIGHT];
    for (const slice of state.index.slices(span.start, span.end)) {
      for (const history of slice) {
        const { key } = history;
        if (shouldYield(key)) yield;
        const version = liveAt(history, this.#revision);
        if (version === undefined) continue;
        if (left-- === 0) {
          yield { found, weight, isLast: true, hasMore: true };
          return;
        }
        if (weight >= maxWeight) {
          yield { found, weight, isLast: false, hasMore: false };
          [found, weight] = [[], ROW_WEIGHT];
          maxWeight = backlog.canSpare(LONG_CHUNK_WEIGHT) ? LONG_CHUNK_WEIGHT : BATCH_WEIGHT;
        }
        found.push({ key, version });
        weight += ROW_WEIGHT + (request.keysOnly ? key.length : version.size);
      }
    }
    yield { found, weight, isLast: true, hasMore: false };
  }
}
