/** Simulates a store's etcd port: calls as bytes, without HTTP/2. A request arrives only while the store's event loop runs. */
import { deferred, type Deferred } from "@rhea/common";
import type { Call, CallListener, Authenticator, Session, Status } from "@rhea/etcd";
import type { Incarnation } from "../world/sim-process.js";

/** gRPC's, as far as clients here tell them apart. */
export const CODE = { ok: 0, deadline: 4, notFound: 5, outOfRange: 11, unavailable: 14 } as const;

const LOST: Status = { code: CODE.unavailable, message: "the connection is lost" };
const LATENCY_MS = 0.2;
const PREFIX_BYTES = 5;

/** The client's end of a call. */
interface Hearer {
  readonly requiresLeader?: boolean;
  onMessage(response: Uint8Array): void;
  /** Once, and last. */
  onEnd(status: Status): void;
  /** Asked after each piece: for how long it reads no more. */
  restMs?(): number;
}

export interface Line {
  send(request: Uint8Array): void;
  /** Ends the call here; the store learns of it later. */
  cancel(status?: Status): void;
}

/** The simulated etcd endpoint of one incarnation of a store. */
export class Port {
  readonly node: string;
  readonly #life: Incarnation;
  /** Held from the start, so that no garbage collection decides when a keyspace's share of time is reset. */
  readonly #sessions: ReadonlyMap<string, Session>;
  readonly #lines = new Set<Line>();
  #closing: Deferred | undefined;

  constructor(node: string, life: Incarnation, authenticator: Authenticator, names: readonly string[]) {
    this.node = node;
    this.#life = life;
    this.#sessions = new Map(names.map((name) => [name, authenticator.enter(name)]));
  }

  get isOpen(): boolean {
    return this.#closing === undefined && !this.#life.isOver();
  }

  /** `method`: such as `KV/Put`. */
  call(keyspace: string, method: string, hearer: Hearer): Line {
    let listener: CallListener | undefined;
    let unread = Buffer.alloc(0);
    const inStore = (run: () => void, delayMs = LATENCY_MS) => void this.#life.env.scheduler.setTimer(delayMs, run);
    const end = (status: Status): void => {
      if (!this.#lines.delete(line)) return;
      hearer.onEnd(status);
      if (this.#lines.size === 0) this.#closing?.resolve();
    };
    const line: Line = {
      send: (request) => inStore(() => listener?.onMessage(request)),
      cancel(status = LOST) {
        end(status);
        inStore(() => {
          const told = listener;
          listener = undefined;
          told?.onCancel();
        });
      },
    };
    const call: Call = {
      path: `/etcdserverpb.${method}`,
      token: "",
      requiresLeader: hearer.requiresLeader ?? false,
      timeoutMs: Infinity,
      hold: () => undefined,
      write: (bytes) => {
        for (unread = Buffer.concat([unread, bytes]); unread.length >= PREFIX_BYTES && this.#lines.has(line);) {
          const length = PREFIX_BYTES + unread.readUInt32BE(1);
          if (unread.length < length) break;
          hearer.onMessage(unread.subarray(PREFIX_BYTES, length));
          unread = unread.subarray(length);
        }
        const restMs = hearer.restMs?.() ?? 0;
        if (restMs > 0) inStore(() => listener?.onDrain(), restMs);
        return restMs === 0;
      },
      end(status = { code: CODE.ok, message: "" }) {
        listener = undefined;
        end(status);
      },
    };
    this.#lines.add(line);
    inStore(() => (listener = this.#sessions.get(keyspace)?.serve(call)));
    return line;
  }

  /** Takes no new calls, and gives running ones `graceMs` to finish. */
  close(graceMs: number): Promise<void> {
    this.#closing = deferred();
    if (this.#lines.size === 0) this.#closing.resolve();
    this.#life.env.scheduler.setTimer(graceMs, () => this.#breakAll());
    return this.#closing.promise;
  }

  /** Clients notice that its process is gone. */
  look(): void {
    if (this.#life.isOver()) this.#breakAll();
  }

  #breakAll(): void {
    for (const line of this.#lines) line.cancel();
  }
}
