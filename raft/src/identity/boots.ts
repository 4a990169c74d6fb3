/**
 * Starts in vain. An incarnation counts the starts that took part in something: else an older image of a disk, refused or left alone and started again
 * and again, would come to a higher one than anybody has met. What tells its starts apart are their boot nonces, and each names those before it: who met one
 * that is not among them has met another disk.
 */

/** Random bytes at the beginning of a boot nonce; the marks of earlier boots follow. */
const RANDOM_BYTES = 16;
/** Bytes of a boot nonce by which later boots name it. */
const MARK_BYTES = 8;
/** Starts in vain that are remembered: the others may not have met any later one. */
const MAX_BOOTS = 4_096;
/** The longest boot nonce. */
export const MAX_NONCE_BYTES = RANDOM_BYTES + MAX_BOOTS * MARK_BYTES;

/** The boots of an incarnation so far, in hex; none of them has taken part in anything. */
export interface VainBoots {
  /** The incarnation: an earlier version of this program advances it and leaves the rest as it is. */
  readonly incarnation: number;
  /** The first 8 bytes of their boot nonces, the oldest first. */
  readonly marks: readonly string[];
  /** The newest frame of the log as the first of them found it; absent: none has opened the log. */
  readonly frame?: number;
}

/**
 * Incarnations that took part in some groups while others still waited. Who knows the disk for an older image may be among those that had not
 * answered, so the higher numbers that follow prove nothing by themselves: later starts name these boots too.
 */
export interface UnprovenBoots {
  /** The first of them. */
  readonly from: number;
  /** The last; they say nothing to any incarnation but the next. */
  readonly to: number;
  /** The marks of all their boots. */
  readonly marks: readonly string[];
}

/** Adds the boots of an incarnation that took part in only some of its groups. */
export function addUnproven(earlier: UnprovenBoots | undefined, { incarnation, marks }: VainBoots): UnprovenBoots {
  return {
    from: earlier?.from ?? incarnation,
    to: incarnation,
    marks: [...(earlier?.marks ?? []), ...marks].slice(-MAX_BOOTS),
  };
}

/** A last mark that begins so is no boot's: its other half is the incarnation from which on all boots are named. */
const NAMES_ALL = "00000000";

/** Returns what a boot names: those of its own incarnation and, where a nonce has the room, the unproven ones before. */
export function namedBoots(own: readonly string[], unproven: UnprovenBoots | undefined): readonly string[] {
  if (unproven === undefined || own.length + unproven.marks.length >= MAX_BOOTS) return own;
  return [...unproven.marks, ...own, NAMES_ALL + unproven.from.toString(16).padStart(MARK_BYTES, "0")];
}

/** Whether a boot says that it names all boots that its disk had in an earlier incarnation. */
export function namesAllOf(nonce: Uint8Array, incarnation: number): boolean {
  const last = nonce.length > RANDOM_BYTES ? bootMark(nonce.subarray(-MARK_BYTES)) : "";
  return last.startsWith(NAMES_ALL) && Number.parseInt(last, 16) <= incarnation;
}

/** Returns the part of a boot nonce by which later boots name it, in hex. */
export function bootMark(nonce: Uint8Array): string {
  return Buffer.from(nonce.subarray(0, MARK_BYTES)).toString("hex");
}

/** Makes the nonce of a boot from its own 16 random bytes and the marks of the boots before it. */
export function bootNonceAfter(earlier: readonly string[], random: Uint8Array): Uint8Array {
  return Buffer.concat([random, Buffer.from(earlier.join(""), "hex")]);
}

/** Returns the marks of the boots in vain of the last incarnation. */
export function marksOf(incarnation: number, boots: VainBoots | undefined): readonly string[] {
  return boots?.incarnation === incarnation ? boots.marks : [];
}

/** Adds a boot that has not taken part in anything yet. */
export function addBoot(incarnation: number, earlier: VainBoots | undefined, nonce: Uint8Array): VainBoots {
  return { ...earlier, incarnation, marks: [...(earlier?.marks ?? []), bootMark(nonce)].slice(-MAX_BOOTS) };
}

/** Whether a boot names another one as an earlier boot of its incarnation. */
export function isNamedBy(later: Uint8Array, nonce: Uint8Array): boolean {
  const mark = bootMark(nonce);
  for (let at = RANDOM_BYTES; at + MARK_BYTES <= later.length; at += MARK_BYTES) {
    if (bootMark(later.subarray(at)) === mark) return true;
  }
  return false;
}
