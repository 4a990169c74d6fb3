/** Calls that a store makes itself: for administrators, for pages, and for each request of a stream of lease renewals. */
import { CALL_BYTES, type Loan } from "../budget.js";
import { PREFIX_BYTES, type Call, type CallListener, type Status } from "../call.js";
import { SUCCESS } from "../handed.js";
import { ERRORS, EtcdError } from "../status.js";
import { unpooled } from "../unpooled.js";
import { Queue } from "../work.js";

/** Renewals of one stream that are under way or not read yet; above it the stream is held. */
const RENEWALS = 1_024;
/** Memory of a renewal that has not begun. It may have come as 5 bytes. */
const WAITING_BYTES = 512;

/** Begins a call. */
export type Route = (call: Call) => CallListener;

/** `onEnd` gets the response as gRPC frames it. */
export function ownCall(path: string, timeoutMs: number, onEnd: (status: Status, response: Uint8Array) => void): Call {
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
    const call = ownCall(path, Infinity, ({ code, message }, response) =>
      code === 0 ? resolve(response) : reject(new EtcdError(code, message)),
    );
    route(call).onMessage(request);
  });
}

/** The same without gRPC's prefix. */
export async function askOnce(route: Route, path: string, request: Uint8Array): Promise<Uint8Array> {
  return (await ask(route, path, request)).subarray(PREFIX_BYTES);
}

/** A LeaseKeepAlive stream. Each renewal finds the leader by itself, so the stream outlives leaders. Answers keep the order of the requests. */
export class Renewals implements CallListener {
  readonly #call: Call;
  readonly #route: Route;
  readonly #loan: Loan;
  readonly #onOver: () => void;
  readonly #waiting = new Queue<Uint8Array>();
  /** Resolves when all that were begun are answered. */
  #answered: Promise<void> = Promise.resolve();
  #underWay = 0;
  #isBlocked = false;
  #hasAnswered = false;
  #isLeaving = false;
  #state: "open" | "ending" | "over" = "open";

  constructor(call: Call, route: Route, loan: Loan, onOver: () => void) {
    this.#call = call;
    this.#route = route;
    this.#loan = loan;
    this.#onOver = onOver;
  }

  onMessage(request: Uint8Array): void {
    if (this.#state === "over" || !this.#loan.take(WAITING_BYTES)) {
      this.end(ERRORS.tooManyRequests);
      return;
    }
    // A request has 22 bytes at most; the rest of a longer one would only be kept.
    this.#waiting.push(request.length > 64 ? Uint8Array.of(0xff) : unpooled(request));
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
    this.#loan.giveBack(WAITING_BYTES * this.#waiting.length);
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
    if (this.#isLeaving && this.#hasAnswered) this.end(ERRORS.stopped);
    if (this.#state === "over") return;
    for (let request; !this.#isBlocked && this.#underWay < RENEWALS && (request = this.#waiting.shift());)
      this.#renew(request);
    this.#call.hold(this.#waiting.length > 0);
    if (this.#state === "ending" && this.#underWay + this.#waiting.length === 0) this.end(SUCCESS);
  }

  #renew(request: Uint8Array): void {
    this.#loan.giveBack(WAITING_BYTES);
    if (!this.#loan.take(CALL_BYTES)) {
      this.end(ERRORS.tooManyRequests);
      return;
    }
    this.#underWay++;
    const answer = ask(this.#route, this.#call.path, request).finally(() => this.#loan.giveBack(CALL_BYTES));
    this.#answered = Promise.all([answer, this.#answered]).then(
      ([response]) => {
        this.#underWay--;
        this.#hasAnswered = true;
        if (!this.#call.write(response)) this.#isBlocked = true;
        this.#goOn();
      },
      (error: unknown) => this.end(error as Status),
    );
  }
}
