/**
 * The leader's queues of interactive transactions that wait to run on a contended key, oldest first. A reservation is
 * advisory: it blocks no read or command, and is not replicated. Losing one costs a transaction at most a conflict.
 */
import { RheaError, toLatin1, type Scheduler, type TimerHandle } from "@rhea/common";
import { LIMITS, RESERVATION_LIMITS, type KeyReservation } from "@rhea/proto";
import type { ParkedRead, PendingRead } from "../reply-sink.js";
import { KeyQueue, type KeyMode, type KeyRequest } from "./key-queue.js";

const GRANTED = { exists: false } as const;
const ASK_AGAIN = { exists: true } as const;

interface Replica {
  readonly regionId: number;
  readonly context: { readonly env: { readonly scheduler: Scheduler } };
}

interface Reservation extends KeyRequest {
  /** The transaction's ID, followed by the key. */
  readonly name: string;
  readonly startedAt: number;
  readonly leaseMs: number;
  parked?: ParkedRead | undefined;
  /** Ends the long poll while `parked` is set, and otherwise the lease. */
  timer?: TimerHandle;
}

const isOlder = (a: Reservation, b: Reservation): boolean =>
  a.startedAt === b.startedAt ? a.name < b.name : a.startedAt < b.startedAt;

export class Reservations {
  readonly #replica: Replica;
  readonly #queue = new KeyQueue<Reservation>(isOlder);
  readonly #byName = new Map<string, Reservation>();

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  isReserved(key: Uint8Array): boolean {
    return this.#queue.on(toLatin1(key)).length > 0;
  }

  /** Serves READ_RESERVE, which makes, renews or releases a reservation. Throws INVALID_ARGUMENT, SERVER_BUSY. */
  serve({ id, sink, read }: PendingRead): void {
    const reservation = reservationOf(toLatin1(read.key), read.reservation);
    const previous = this.#byName.get(reservation.name);
    if (reservation.leaseMs === 0) {
      if (previous !== undefined) this.#remove(previous);
      sink.read(id, GRANTED);
      return;
    }
    if (previous === undefined) this.#requireCapacity();
    // In this order, so that a renewal lets no younger transaction through.
    this.#queue.add(reservation);
    if (previous !== undefined) this.#remove(previous);
    this.#byName.set(reservation.name, reservation);
    this.#startLease(reservation);
    if (sink.park === undefined || !this.#queue.isBlocked(reservation)) {
      sink.read(id, GRANTED);
      return;
    }
    reservation.parked = sink.park(id, LIMITS.keyBytes, () => {
      reservation.parked = undefined;
      this.#remove(reservation);
    });
    this.#setTimer(reservation, RESERVATION_LIMITS.pollMs, () => this.#respond(reservation, ASK_AGAIN));
  }

  /** Tells all waiters to ask again, after a change of leader or range. */
  wakeAll(): void {
    for (const reservation of this.#byName.values()) this.#respond(reservation, ASK_AGAIN);
  }

  #requireCapacity(): void {
    if (this.#byName.size < RESERVATION_LIMITS.perRegion) return;
    const { regionId } = this.#replica;
    const message = `region ${regionId}: transactions hold ${this.#byName.size} reservations already; retry later`;
    throw new RheaError("SERVER_BUSY", message, { details: { regionId, retryAfterMs: RESERVATION_LIMITS.pollMs } });
  }

  #remove(reservation: Reservation): void {
    this.#respond(reservation, ASK_AGAIN);
    reservation.timer?.cancel();
    this.#byName.delete(reservation.name);
    for (const next of this.#queue.delete(reservation)) this.#respond(next, GRANTED);
  }

  #respond(reservation: Reservation, result: typeof GRANTED | typeof ASK_AGAIN): void {
    const { parked } = reservation;
    if (parked === undefined) return;
    reservation.parked = undefined;
    this.#startLease(reservation);
    parked.respond(result);
  }

  #startLease(reservation: Reservation): void {
    this.#setTimer(reservation, reservation.leaseMs, () => this.#remove(reservation));
  }

  #setTimer(reservation: Reservation, delayMs: number, run: () => void): void {
    reservation.timer?.cancel();
    reservation.timer = this.#replica.context.env.scheduler.setTimer(delayMs, run);
  }
}

function reservationOf(key: string, request: KeyReservation | null): Reservation {
  const { idBytes, leaseMs } = RESERVATION_LIMITS;
  if (request?.transactionId.length !== idBytes || request.leaseMs > leaseMs) {
    const expected = `a transaction_id of ${idBytes} bytes and a lease_ms of at most ${leaseMs}`;
    throw new RheaError("INVALID_ARGUMENT", `READ_RESERVE needs a reservation with ${expected}`);
  }
  return {
    name: toLatin1(request.transactionId) + key,
    keys: new Map<string, KeyMode>([[key, request.shared ? "shared" : "exclusive"]]),
    startedAt: request.startedAt,
    leaseMs: request.leaseMs,
  };
}
