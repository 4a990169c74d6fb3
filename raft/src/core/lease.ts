/**
 * A leader's right to answer reads on its own for a while. It runs from the start of a heartbeat round that a quorum
 * answered, because none of those that answered votes for anybody else within an election timeout of it (thesis 6.4.1).
 * Times are ticks of the leader's own count. Rounds carry the numbers of `ReadOnlyQueue`. `isHeld` alone does not allow
 * a read: a leadership transfer bypasses the voters' promise, so callers also check `Peer.leaseForfeited`.
 */
export class Lease {
  readonly #ticks: number;
  /** Rounds started but not yet answered, at most one per tick: their numbers and start ticks, both ascending. */
  #rounds: number[] = [];
  #startTicks: number[] = [];
  #until = 0;

  /**
   * Derives the length from the voters' election timeout. Ticks come up to half a tick late (after that the host ends
   * the lease), so a lease of n lasts up to n + 0.5, while a voter may count e ticks within e - 1.5: the first right
   * after the heartbeat and late, the last in time. With clocks that differ by a tenth, (n + 0.5) * 1.1 must not exceed
   * e - 1.5.
   */
  constructor(electionTick: number) {
    this.#ticks = Math.floor((electionTick - 1.5) / 1.1 - 0.5);
  }

  isHeld(now: number): boolean {
    return now < this.#until;
  }

  /** Notes that round `round` begins. */
  begin(round: number, now: number): void {
    // Further rounds in the same tick would not extend the lease.
    if (this.#startTicks.at(-1) === now) return;
    this.#rounds.push(round);
    this.#startTicks.push(now);
  }

  /** Notes that a quorum has answered `round`, and with it all rounds before. */
  confirm(round: number): void {
    let acked = 0;
    while (acked < this.#rounds.length && (this.#rounds[acked] as number) <= round) acked++;
    if (acked === 0) return;
    this.#until = (this.#startTicks[acked - 1] as number) + this.#ticks;
    this.#rounds.splice(0, acked);
    this.#startTicks.splice(0, acked);
  }

  /** Ends the lease, and forgets the rounds in progress: none begun so far may renew it. */
  void(): void {
    this.#until = 0;
    this.#rounds = [];
    this.#startTicks = [];
  }
}
