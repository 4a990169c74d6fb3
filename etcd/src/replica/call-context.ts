/**
 * Runs one unary etcd call on the replica that serves it: reserves its memory, schedules its handler and sends the
 * response.
 */
import { EMPTY_BYTES } from "@rhea/common";
import type { MemoryBudget } from "@rhea/common/admission";
import { toBytes, type KeyspaceCaller } from "@rhea/proto";
import type { MessageCodec } from "@rhea/proto/etcd";
import { CALL_BYTES, KEEP_ALIVE_PATH, MESSAGE_OVERHEAD_BYTES, messageTooLarge, type CallListener } from "../call.js";
import { checkFieldCount } from "../field-limit.js";
import type { ReplicaCall } from "../replica-call.js";
import { firstQueue, laterQueue } from "../call-queues.js";
import { Outbox } from "../replies/outbox.js";
import { Reply } from "../replies/reply.js";
import { numberOf, type Action } from "../state/commands.js";
import { Authorizer } from "../state/authorizer.js";
import { ERRORS } from "../status.js";
import { perform, waitFor, type Work } from "../work.js";
import type { Cost } from "./proposals.js";
import type { Replica } from "./replica.js";

/** Estimated time that a call takes after its first step, in raft and on the network. */
const CALL_COST_MS = 0.05;

/** A method's handler. It returns the final response. */
export type Service = (context: CallContext, request: Uint8Array) => Work<Reply>;

interface WriteOptions {
  readonly secret?: Uint8Array | undefined;
  readonly cost?: Cost;
  /** Whose permissions apply checks. Default: the client's. */
  readonly caller?: KeyspaceCaller | null;
}

export class CallContext implements CallListener {
  readonly replica: Replica;
  readonly outbox: Outbox;
  readonly #reservation: MemoryBudget;
  /** Cleared when the handler starts, so that further requests on the call are ignored. */
  #service: Service | undefined;

  constructor(call: ReplicaCall, replica: Replica, service: Service) {
    this.replica = replica;
    this.outbox = new Outbox(call, replica);
    this.#reservation = replica.tenant.budgets[call.path === KEEP_ALIVE_PATH ? "leases" : "requests"].child();
    this.#service = service;
  }

  onMessage(request: Uint8Array): void {
    const { replica, outbox } = this;
    if (this.#service === undefined) return;
    const maxBytes = replica.state.maxRequestBytes + MESSAGE_OVERHEAD_BYTES;
    // A store without a replica forwards the request without knowing this limit.
    if (request.length > maxBytes && outbox.call.caller !== null) {
      outbox.fail(messageTooLarge(request.length, maxBytes));
      return;
    }
    const queue = firstQueue(outbox.call, request.length);
    const work = this.#serve(this.#service, request);
    this.#service = undefined;
    const fail = (error: unknown) => outbox.fail(replica.statusOf(error));
    try {
      // Run the first step now to reserve the request's memory, since it may queue for long.
      work.next();
    } catch (error) {
      fail(error);
      return;
    }
    perform(replica.tenant, work, fail, { queue, laterQueue: laterQueue(outbox.call), isWanted: this.isWanted });
  }

  /** Ends the call if its deadline has passed, and returns whether it is still active. */
  readonly isWanted = (): boolean => {
    const { outbox, replica } = this;
    const { deadlineMs } = outbox.call;
    if (deadlineMs !== Infinity && replica.host.clock.monotonicMs() >= deadlineMs) outbox.fail(ERRORS.deadline);
    return !outbox.isOver;
  };

  onEnd(): void {
    // Nothing to do: the call's only request has already arrived.
  }

  onDrain(): void {
    this.outbox.onDrain();
  }

  onCancel(): void {
    this.outbox.cancel();
  }

  /** Waits for ReadIndex, unless `isLocal` (a serializable read), and returns the caller's permissions. */
  *begin(isLocal = false): Work<Authorizer> {
    if (isLocal) {
      this.replica.noteRequest(this.outbox.call);
      return yield* this.replica.prepareRead(this.outbox.call);
    }
    yield* this.replica.health.catchUp();
    return new Authorizer(this.replica.state, this.outbox.call.caller);
  }

  /**
   * Reserves memory until the handler ends, which may be long after a cancellation. Throws `tooManyRequests`, except
   * for administrators.
   */
  reserveMemory(bytes: number): void {
    if (this.outbox.call.caller !== null && !this.#reservation.tryReserve(bytes)) throw ERRORS.tooManyRequests;
  }

  /** Proposes a command, and returns its response once it is applied. */
  write(action: Action, request: Uint8Array, options: WriteOptions = {}): Work<Reply> {
    const { secret = EMPTY_BYTES, cost, caller = this.outbox.call.caller } = options;
    if (caller !== null && request.length > this.replica.state.maxRequestBytes) throw ERRORS.requestTooLarge;
    const queue = action === "renewLease" || caller === null ? this.replica.urgent : this.replica.proposals;
    this.outbox.isPinnedToReplica = true;
    const applied = queue.submit({ action: numberOf(action), request, caller, secret }, cost, this);
    return waitFor(applied.then((reply) => this.#counted(reply)));
  }

  /** A response with the present header. */
  reply<Init>(codec: MessageCodec<unknown, Init>, response: Init): Reply {
    const { replica } = this;
    return Reply.withHeapLimit(replica.host)
      .field(1, replica.header(replica.state.revision))
      .raw(toBytes(codec, response));
  }

  /**
   * Reserves a response's memory, because apply keeps producing responses while this one is queued. The request's
   * reservation covers a small one.
   */
  #counted(reply: Reply): Reply {
    if (
      reply.weight > this.#reservation.usedBytes &&
      this.outbox.call.caller !== null &&
      !this.#reservation.tryReserve(reply.weight)
    )
      throw ERRORS.responseTooLarge;
    return reply;
  }

  *#serve(service: Service, request: Uint8Array): Work<void> {
    try {
      // The request is in memory twice: as received, and decoded or wrapped in a command.
      this.reserveMemory(CALL_BYTES + 2 * request.length);
      yield;
      this.replica.tenant.charge(CALL_COST_MS);
      if (this.outbox.call.caller !== null) checkFieldCount(this.outbox.call.path, request);
      this.outbox.send(yield* service(this, request));
      this.outbox.finish();
    } finally {
      this.#reservation.release();
    }
  }
}
