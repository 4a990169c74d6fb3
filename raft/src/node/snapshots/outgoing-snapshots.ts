/**
 * A leader's record of its outgoing snapshots: the progress of each, and the index from which its receiver will need
 * the log.
 */
import type { PeerId, RaftStatus } from "../../core/types.js";

/** One snapshot for one peer, from the core's `snap` message until the peer has caught up with the log after it. */
export interface OutgoingSnapshot {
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

/** The outgoing snapshots of one group. */
export class OutgoingSnapshots {
  /** Counts of successful and failed transfers. */
  sent = 0;
  notSent = 0;
  /** Created on first use, because most groups never send a snapshot. */
  #byPeer: Map<PeerId, OutgoingSnapshot> | undefined;

  /**
   * Takes the place of an earlier one for that peer. Pass the returned object on without copying it: the transfer
   * updates its progress in place, and `isAwaited` compares it by identity.
   */
  begin(to: PeerId, term: number, index: number): OutgoingSnapshot {
    const delivery = { to, term, index, totalBytes: undefined, writtenBytes: 0, isSent: false };
    (this.#byPeer ??= new Map()).set(to, delivery);
    return delivery;
  }

  of(peerId: PeerId, term: number): OutgoingSnapshot | undefined {
    const delivery = this.#byPeer?.get(peerId);
    return delivery?.term === term ? delivery : undefined;
  }

  /** Whether the core, according to `status`, is waiting for this very snapshot. */
  isAwaited(delivery: OutgoingSnapshot, status: RaftStatus | undefined): boolean {
    if (status?.state !== "leader" || this.of(delivery.to, status.term) !== delivery) return false;
    return status.progress.get(delivery.to)?.state === "snapshot";
  }

  /**
   * Returns whether to report the outcome to the core. If only the final reply was lost, the peer has the snapshot and
   * still needs the log after it.
   */
  end(delivery: OutgoingSnapshot, hasFailed: boolean, status: RaftStatus | undefined): boolean {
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
