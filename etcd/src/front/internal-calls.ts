/** Calls that a store makes itself: for administrators, for pages, and for the renewals of a LeaseKeepAlive stream. */
import { fromLatin1, toLatin1 } from "@rhea/common";
import { Queue, type MemoryBudget, type Tenant } from "@rhea/common/admission";
import { CALL_BYTES, PREFIX_BYTES, type Call, type CallListener, type Status } from "../call.js";
import { SUCCESS } from "../replica-call.js";
import { ERRORS, EtcdError } from "../status.js";
import { unpooled } from "../unpooled.js";

/** For one stream. With so many unanswered requests it is held. */
const MOST = { underWay: 256, unanswered: 8_192 } as const;
/** Memory of a request, which may have come as 5 bytes. */
const BYTES = { renewal: 512, repeat: 32 } as const;

/** Answers all equal requests that came before it began. Go's client repeats an unanswered one every 500 ms, so one delay would multiply the load for good. */
interface Renewal {
  requests: number;
  response?: Uint8Array;
}

/** Begins a call. */
export type Route = (call: Call) => CallListener;

/** `onEnd` gets the response as gRPC frames it. */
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
function ask(route: Route, path: string, request: Uint8Array): Promise<Uint8Array> {
  return new Promise((resolve, reject) => {
    const call = internalCall(path, Infinity, ({ code, message }, response) =>
      code === 0 ? resolve(response) : reject(new EtcdError(code, message)),
    );
    route(call).onMessage(request);
  });
}

/** The same without gRPC's prefix. */
export async function callUnary(route: Route, path: string, request: Uint8Array): Promise<Uint8Array> {
  return (await ask(route, path, request)).subarray(PREFIX_BYTES);
}

/** A LeaseKeepAlive stream. Each renewal finds the leader by itself, so the stream outlives leaders. Answers keep the order of the requests. */
export class Renewals implements CallListener {
  readonly #call: Call;
  readonly #route: Route;
  readonly #tenant: Tenant;
  readonly #reservation: MemoryBudget;
  readonly #onOver: () => void;
  /** One place for each unanswered request. */
  readonly #line = new Queue<Renewal>();
  /** Those that have not begun, by their request. */
  readonly #waiting = new Map<string, Renewal>();
  readonly #underWay = new Set<string>();
  #isBlocked = false;
  #hasAnswered = false;
  #isLeaving = false;
  #state: "open" | "ending" | "over" = "open";

  constructor(call: Call, route: Route, tenant: Tenant, onOver: () => void) {
    this.#call = call;
    this.#route = route;
    this.#tenant = tenant;
    this.#reservation = tenant.budgets.leases.child();
    this.#onOver = onOver;
  }

  onMessage(bytes: Uint8Array): void {
    // A request has 22 bytes at most; the rest of a longer one would only be kept.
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
    this.#line.push(renewal);
    this.#goOn();
  }

  onEnd(): void {
    if (this.#state === "open") this.#state = "ending";
    this.#goOn();
  }

  onDrain(): void {
    this.#isBlocked = false;
    this.#goOn();
  }

  onCancel(): void {
    this.#state = "over";
    // Those under way go on, and count until they end.
    this.#reservation.release(this.#reservation.usedBytes - CALL_BYTES * this.#underWay.size);
    this.#line.clear();
    this.#waiting.clear();
    this.#onOver();
  }

  /** The store stops. The stream ends once it has had an answer: Go's client goes on elsewhere, but does not repeat a single renewal. */
  leave(): void {
    this.#isLeaving = true;
    this.#goOn();
  }

  end(status: Status): void {
    if (this.#state === "over") return;
    this.onCancel();
    this.#call.end(status);
  }

  #goOn(): void {
    this.#answer();
    if (this.#state === "ending" && this.#line.length === 0) this.end(SUCCESS);
    else if (this.#isLeaving && this.#hasAnswered) this.end(ERRORS.stopped);
    for (const [request, renewal] of this.#waiting) {
      if (this.#isBlocked || this.#underWay.size >= MOST.underWay) break;
      if (!this.#underWay.has(request)) this.#renew(request, renewal);
    }
    if (this.#state !== "over") this.#call.hold(this.#line.length >= MOST.unanswered);
  }

  #answer(): void {
    for (let { first } = this.#line; !this.#isBlocked && first?.response !== undefined; { first } = this.#line) {
      this.#line.shift();
      this.#reservation.release(--first.requests === 0 ? BYTES.renewal : BYTES.repeat);
      this.#hasAnswered = true;
      this.#isBlocked = !this.#call.write(first.response);
    }
  }

  #renew(request: string, renewal: Renewal): void {
    if (!this.#reservation.tryReserve(CALL_BYTES)) {
      this.end(ERRORS.tooManyRequests);
      return;
    }
    this.#waiting.delete(request);
    this.#underWay.add(request);
    const finish = (): boolean => {
      this.#underWay.delete(request);
      this.#reservation.release(CALL_BYTES);
      this.#goOn();
      return false;
    };
    void ask(this.#route, this.#call.path, fromLatin1(request))
      .then(
        (response) => (renewal.response = unpooled(response)),
        (error: unknown) => this.end(error as Status),
      )
      .then(() => this.#tenant.run(finish, "leases"));
  }
}
