/**
 * Calls that a store issues itself: for administrators, for health checks, and for each renewal of a LeaseKeepAlive
 * stream.
 */
import { fromLatin1, toLatin1, GRPC_PREFIX_BYTES } from "@rhea/common";
import { Queue, type MemoryBudget, type Tenant } from "@rhea/common/admission";
import { CALL_BYTES, type Call, type CallListener, type Status } from "../call.js";
import { SUCCESS } from "../replica-call.js";
import { ERRORS, EtcdError } from "../status.js";
import { unpooled } from "../unpooled.js";

/** Per stream. At `unanswered` requests, backpressure pauses the client. */
const LIMITS = { inFlight: 256, unanswered: 8_192 } as const;
/** Estimated memory per request, which may be only 5 bytes on the wire. */
const BYTES = { renewal: 512, repeat: 32 } as const;

/**
 * One renewal answers all identical requests received before it started. Go's client resends every 500 ms, so one delay
 * would otherwise multiply the load indefinitely.
 */
interface Renewal {
  requests: number;
  response?: Uint8Array;
}

/**
 * Starts a call and routes it to a replica. It must not call `write`, `hold` or `end` before it returns, because a
 * WatchCall is not ready for them until then.
 */
export type Route = (call: Call) => CallListener;

/** `onEnd` receives the response with its gRPC frame prefix. */
export function internalCall(
  path: string,
  timeoutMs: number,
  onEnd: (status: Status, response: Uint8Array) => void,
): Call {
  const pieces: Uint8Array[] = [];
  return {
    path,
    token: "",
    requiresLeader: false,
    timeoutMs,
    write: (bytes) => pieces.push(bytes) > 0,
    hold: () => undefined,
    end: (status = SUCCESS) => onEnd(status, Buffer.concat(pieces)),
  };
}

/** Resolves to the response, as gRPC frames it. Rejects with an EtcdError. */
function callFramed(route: Route, path: string, request: Uint8Array): Promise<Uint8Array> {
  return new Promise((resolve, reject) => {
    const call = internalCall(path, Infinity, ({ code, message, kind }, response) =>
      code === 0 ? resolve(response) : reject(new EtcdError(code, message, kind)),
    );
    route(call).onMessage(request);
  });
}

/** Makes a unary call and resolves to the encoded response. Rejects with an EtcdError. */
export async function callUnary(route: Route, path: string, request: Uint8Array): Promise<Uint8Array> {
  return (await callFramed(route, path, request)).subarray(GRPC_PREFIX_BYTES);
}

/**
 * A LeaseKeepAlive stream. Each renewal finds the leader by itself, so the stream outlives leaders. Answers keep the
 * order of the requests.
 */
export class KeepAliveStream implements CallListener {
  readonly #call: Call;
  readonly #route: Route;
  readonly #tenant: Tenant;
  readonly #reservation: MemoryBudget;
  readonly #onFinished: () => void;
  /** One element per unanswered request. */
  readonly #queue = new Queue<Renewal>();
  /** Renewals that have not started, by request. */
  readonly #waiting = new Map<string, Renewal>();
  readonly #inFlight = new Set<string>();
  #isBlocked = false;
  #hasResponded = false;
  #isLeaving = false;
  #state: "open" | "ending" | "over" = "open";

  constructor(call: Call, route: Route, tenant: Tenant, onFinished: () => void) {
    this.#call = call;
    this.#route = route;
    this.#tenant = tenant;
    this.#reservation = tenant.budgets.leases.child();
    this.#onFinished = onFinished;
  }

  onMessage(bytes: Uint8Array): void {
    // A valid request has at most 22 bytes. A longer one is replaced by a malformed one, to save memory.
    const request = bytes.length > 64 ? "\xff" : toLatin1(bytes);
    const renewal = this.#waiting.get(request) ?? { requests: 0 };
    if (
      this.#state === "over" ||
      !this.#reservation.tryReserve(renewal.requests++ === 0 ? BYTES.renewal : BYTES.repeat)
    ) {
      this.end(ERRORS.tooManyRequests);
      return;
    }
    this.#waiting.set(request, renewal);
    this.#queue.push(renewal);
    this.#advance();
  }

  onEnd(): void {
    if (this.#state === "open") this.#state = "ending";
    this.#advance();
  }

  onDrain(): void {
    this.#isBlocked = false;
    this.#advance();
  }

  onCancel(): void {
    this.#state = "over";
    // Renewals in flight continue, and keep their reservation until they end.
    this.#reservation.release(this.#reservation.usedBytes - CALL_BYTES * this.#inFlight.size);
    this.#queue.clear();
    this.#waiting.clear();
    this.#onFinished();
  }

  /** Called at shutdown. The stream ends after its first response, because Go's client does not retry KeepAliveOnce. */
  drain(): void {
    this.#isLeaving = true;
    this.#advance();
  }

  end(status: Status): void {
    if (this.#state === "over") return;
    this.onCancel();
    this.#call.end(status);
  }

  #advance(): void {
    this.#sendResponses();
    if (this.#state === "ending" && this.#queue.length === 0) this.end(SUCCESS);
    else if (this.#isLeaving && this.#hasResponded) this.end(ERRORS.stopped);
    for (const [request, renewal] of this.#waiting) {
      if (this.#isBlocked || this.#inFlight.size >= LIMITS.inFlight) break;
      // Where memory is short, renew fewer at a time. The replica needs as much again, possibly from the same budget.
      if (this.#inFlight.size > 0 && !this.#reservation.canReserve(2 * CALL_BYTES * (this.#inFlight.size + 1))) break;
      if (!this.#inFlight.has(request)) this.#renew(request, renewal);
    }
    if (this.#state !== "over") this.#call.hold(this.#queue.length >= LIMITS.unanswered);
  }

  #sendResponses(): void {
    for (let { first } = this.#queue; !this.#isBlocked && first?.response !== undefined; { first } = this.#queue) {
      this.#queue.shift();
      this.#reservation.release(--first.requests === 0 ? BYTES.renewal : BYTES.repeat);
      this.#hasResponded = true;
      this.#isBlocked = !this.#call.write(first.response);
    }
  }

  #renew(request: string, renewal: Renewal): void {
    if (!this.#reservation.tryReserve(CALL_BYTES)) {
      this.end(ERRORS.tooManyRequests);
      return;
    }
    this.#waiting.delete(request);
    this.#inFlight.add(request);
    const finish = (): boolean => {
      this.#inFlight.delete(request);
      this.#reservation.release(CALL_BYTES);
      this.#advance();
      return false;
    };
    void callFramed(this.#route, this.#call.path, fromLatin1(request))
      .then(
        (response) => (renewal.response = unpooled(response)),
        (error: unknown) => this.end(error as Status),
      )
      .then(() => this.#tenant.run(finish, "leases"));
  }
}
