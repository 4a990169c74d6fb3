/** What one attempt of a read sees of rows that expire. */
import { decodeEnvelope, expiryOf } from "../format/value-envelope.js";
import type { RegionTime } from "../region/region-time.js";

/**
 * Made at the moment whose rows are read. A linearizable read hides a row only by the applied stamp, which no later leader can be behind: the time
 * that this process has measured since is lost with it, and a key hidden by that would come back.
 */
export class Sight {
  /** It has shown a row whose time is up, though no entry says so yet. */
  isBehind = false;
  /** Of the row opened last: the time that it has left; 0 if it is hidden or never expires. */
  ttlMs = 0;
  /** Of the hidden rows, which had to be read all the same. */
  expiredBytes = 0;
  readonly #time: RegionTime;
  readonly #stamp: number;
  readonly #isStale: boolean;
  readonly #firstAskedAt: number;
  #askedAt: number | undefined;

  /** `firstAskedAt`: {@link Sight.askedAt} of the attempt before. What fell due since is not waited for, or a read might never end. */
  constructor(time: RegionTime, isStale = false, firstAskedAt = Infinity) {
    this.#time = time;
    this.#stamp = time.stamp;
    this.#isStale = isStale;
    this.#firstAskedAt = firstAskedAt;
  }

  /** The region time at which the read was asked, or later. Only reads that meet an expiry look at the clock. */
  get askedAt(): number {
    return (this.#askedAt ??= Math.min(this.#time.now(), this.#firstAskedAt));
  }

  /** The value of a row, undefined if it has expired. Throws CORRUPTION. */
  open(key: string, envelope: Buffer): Buffer | undefined {
    const value = decodeEnvelope(key, envelope);
    const expiresAt = expiryOf(envelope);
    this.ttlMs = 0;
    if (expiresAt === Infinity) return value;
    if (expiresAt <= this.#stamp || (this.#isStale && expiresAt <= this.askedAt)) {
      this.expiredBytes += envelope.length;
      return undefined;
    }
    this.isBehind ||= expiresAt <= this.askedAt;
    this.ttlMs = Math.max(1, expiresAt - Math.max(this.#stamp, this.askedAt));
    return value;
  }
}
