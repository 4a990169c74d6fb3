/**
 * Simulates a store's etcd port: calls as bytes, without HTTP/2. A request arrives only while the store's event loop
 * runs.
 */
import { deferred, type Deferred } from "@rhea/common";
import type { Call, CallListener, Authenticator, Session, Status } from "@rhea/etcd";
import type { Incarnation } from "../world/sim-process.js";

/** The gRPC status codes that the simulated clients distinguish. */
export const CODE = { ok: 0, deadline: 4, notFound: 5, outOfRange: 11, unavailable: 14 } as const;

export const LOST: Status = { code: CODE.unavailable, message: "the connection is lost" };
const LATENCY_MS = 0.2;
/** gRPC precedes each message with a flag byte and a 32-bit length. */
const PREFIX_BYTES = 5;

/** The client's end of a call. */
interface ResponseHandler {
  readonly requiresLeader?: boolean;
  onMessage(response: Uint8Array): void;
  /** Called at most once. No message follows it. */
  onEnd(status: Status): void;
  /** Called after each chunk: how long the client stops reading, to simulate backpressure. */
  stallMs?(): number;
}

export interface ClientCall {
  send(request: Uint8Array): void;
  /** Ends the call here; the store learns of it later. */
  cancel(status?: Status): void;
}

/** The simulated etcd endpoint of one incarnation of a store. */
export class SimEtcdPort {
  readonly node: string;
  readonly #incarnation: Incarnation;
  /** Held from the start, so that no garbage collection decides when a keyspace's share of time is reset. */
  readonly #sessions: ReadonlyMap<string, Session>;
  readonly #calls = new Set<ClientCall>();
  #closing: Deferred | undefined;

  constructor(node: string, incarnation: Incarnation, authenticator: Authenticator, names: readonly string[]) {
    this.node = node;
    this.#incarnation = incarnation;
    this.#sessions = new Map(names.map((name) => [name, authenticator.enter(name)]));
  }

  get isOpen(): boolean {
    return this.#closing === undefined && !this.#incarnation.isOver();
  }

  /** `method`: such as `KV/Put`. */
  call(keyspace: string, method: string, handler: ResponseHandler): ClientCall {
    let listener: CallListener | undefined;
    let unread = Buffer.alloc(0);
    const inStore = (run: () => void, delayMs = LATENCY_MS) =>
      void this.#incarnation.env.scheduler.setTimer(delayMs, run);
    const end = (status: Status): void => {
      if (!this.#calls.delete(rpc)) return;
      handler.onEnd(status);
      if (this.#calls.size === 0) this.#closing?.resolve();
    };
    const rpc: ClientCall = {
      send: (request) => inStore(() => listener?.onMessage(request)),
      cancel(status = LOST) {
        end(status);
        inStore(() => {
          const cancelled = listener;
          listener = undefined;
          cancelled?.onCancel();
        });
      },
    };
    const call: Call = {
      path: `/etcdserverpb.${method}`,
      token: "",
      requiresLeader: handler.requiresLeader ?? false,
      timeoutMs: Infinity,
      hold: () => undefined,
      write: (bytes) => {
        for (unread = Buffer.concat([unread, bytes]); unread.length >= PREFIX_BYTES && this.#calls.has(rpc);) {
          const length = PREFIX_BYTES + unread.readUInt32BE(1);
          if (unread.length < length) break;
          handler.onMessage(unread.subarray(PREFIX_BYTES, length));
          unread = unread.subarray(length);
        }
        const stallMs = handler.stallMs?.() ?? 0;
        if (stallMs > 0) inStore(() => listener?.onDrain(), stallMs);
        return stallMs === 0;
      },
      end(status = { code: CODE.ok, message: "" }) {
        listener = undefined;
        end(status);
      },
    };
    this.#calls.add(rpc);
    inStore(() => (listener = this.#sessions.get(keyspace)?.serve(call)));
    return rpc;
  }

  /** Takes no new calls, and gives running ones `graceMs` to finish. */
  close(graceMs: number): Promise<void> {
    this.#closing = deferred();
    if (this.#calls.size === 0) this.#closing.resolve();
    this.#incarnation.env.scheduler.setTimer(graceMs, () => this.#breakAll());
    return this.#closing.promise;
  }

  /** Fails the open calls if the store has died. Poll it, because a dead store runs nothing that could end them. */
  closeIfDead(): void {
    if (this.#incarnation.isOver()) this.#breakAll();
  }

  #breakAll(): void {
    for (const rpc of this.#calls) rpc.cancel();
  }
}
