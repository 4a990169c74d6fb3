/** What a leader knows of the snapshots that it sends: how far each is, and what its receiver will need of the log. */
import type { PeerId, RaftStatus } from "../../core/types.js";

/** One snapshot for one peer, from the order to send it until the peer has caught up with the log after it. */
export interface Delivery {
  readonly to: PeerId;
  /** The leader's term. */
  readonly term: number;
  /** The snapshot reaches this index at least. */
  readonly index: number;
  /** Undefined while it is being saved. */
  totalBytes: number | undefined;
  /** What the receiver has. */
  writtenBytes: number;
  /** Whether nothing is being sent any more. */
  isSent: boolean;
}

/** The deliveries of one group. */
export class Deliveries {
  /** Transfers that ended, well and not. */
  sent = 0;
  notSent = 0;
  /** Most groups never need it. */
  #byPeer: Map<PeerId, Delivery> | undefined;

  /** Takes the place of an earlier one for that peer. */
  begin(to: PeerId, term: number, index: number): Delivery {
    const delivery = { to, term, index, totalBytes: undefined, writtenBytes: 0, isSent: false };
    (this.#byPeer ??= new Map()).set(to, delivery);
    return delivery;
  }

  of(peerId: PeerId, term: number): Delivery | undefined {
    const delivery = this.#byPeer?.get(peerId);
    return delivery?.term === term ? delivery : undefined;
  }

  /** Whether the core, of which this is the status, waits for this very delivery. */
  isAwaited(delivery: Delivery, status: RaftStatus | undefined): boolean {
    if (status?.state !== "leader" || this.of(delivery.to, status.term) !== delivery) return false;
    return status.progress.get(delivery.to)?.state === "snapshot";
  }

  /** Returns whether the core is to hear of the end. A peer may acknowledge a snapshot whose last answer was lost: it needs the log all the same. */
  end(delivery: Delivery, hasFailed: boolean, status: RaftStatus | undefined): boolean {
    if (hasFailed) this.notSent++;
    else this.sent++;
    delivery.isSent = true;
    const isAwaited = this.isAwaited(delivery, status);
    if (isAwaited && hasFailed) this.#byPeer?.delete(delivery.to);
    return isAwaited;
  }

  /** Forgets those whose peers have the log up to `index`, are gone, or had them from an earlier leadership. */
  forgetCaughtUp(index: number, { term, progress }: RaftStatus): void {
    for (const delivery of this.#byPeer?.values() ?? []) {
      const match = progress.get(delivery.to)?.match ?? Infinity;
      if (delivery.term !== term || (delivery.isSent && match >= index)) this.#byPeer?.delete(delivery.to);
    }
  }
}
