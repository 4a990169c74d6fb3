/** Hides rows whose TTL has expired from one attempt of a read. */
import { decodeEnvelope, expiryOf } from "../../format/value-envelope.js";
import type { RegionTime } from "../region-time.js";
import { isInGracePeriod } from "./expiry-group.js";

/**
 * A linearizable read hides a row only by the applied timestamp, which no later leader can be behind. Locally measured
 * time is lost in a failover, so a key hidden by it could reappear.
 */
export class ExpiryFilter {
  /**
   * Set if a returned row has expired by local time but not yet by the log. The caller must advance region time and
   * retry.
   */
  isBehind = false;
  /** The remaining TTL of the row opened last; 0 if it is hidden or never expires. */
  ttlMs = 0;
  /** The earliest expiry of the rows that were returned, in region time. */
  earliestExpiry = Infinity;
  /** Size of the expired rows, which had to be read anyway. */
  expiredBytes = 0;
  readonly #time: Pick<RegionTime, "now">;
  readonly #timestamp: number;
  readonly #isStale: boolean;
  readonly #firstRequestedAt: number;
  #requestedAt: number | undefined;

  /**
   * `firstRequestedAt` comes from the previous attempt. Later expiries are ignored, or the read might retry forever.
   */
  constructor(time: Pick<RegionTime, "now" | "timestamp">, isStale = false, firstRequestedAt = Infinity) {
    this.#time = time;
    this.#timestamp = time.timestamp;
    this.#isStale = isStale;
    this.#firstRequestedAt = firstRequestedAt;
  }

  /** The region time at which the read was asked, or later. Only reads that meet an expiry examine the clock. */
  get requestedAt(): number {
    return (this.#requestedAt ??= Math.min(this.#time.now(), this.#firstRequestedAt));
  }

  /** For a row that {@link ExpiryFilter.open} has hidden. */
  isInGracePeriod(envelope: Buffer): boolean {
    return isInGracePeriod(envelope, this.#timestamp);
  }

  /** The value of a row, undefined if it has expired. Throws CORRUPTION. */
  open(key: string, envelope: Buffer): Buffer | undefined {
    const value = decodeEnvelope(key, envelope);
    const expiresAt = expiryOf(envelope);
    this.ttlMs = 0;
    if (expiresAt === Infinity) return value;
    if (expiresAt <= this.#timestamp || (this.#isStale && expiresAt <= this.requestedAt)) {
      this.expiredBytes += envelope.length;
      return undefined;
    }
    this.earliestExpiry = Math.min(this.earliestExpiry, expiresAt);
    this.isBehind ||= expiresAt <= this.requestedAt;
    this.ttlMs = Math.max(1, expiresAt - Math.max(this.#timestamp, this.requestedAt));
    return value;
  }
}
