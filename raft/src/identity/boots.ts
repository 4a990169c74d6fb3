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
 * Incarnations that took part in some groups while others still waited, or without PD's word. Who knows the disk for an older image may be among those that had not
 * answered, so the higher numbers that follow prove nothing by themselves: later starts name these boots too.
 */
export interface UnprovenBoots {
  /** The last of them; they say nothing to any incarnation but the next. */
  readonly to: number;
  /** For each, the oldest first: a heading with its number, where it found the log's end (0: not said), and the marks of its boots, the one that took part first. */
  readonly marks: readonly string[];
}

/** A mark that begins so is a heading, no boot's. */
const HEADING = "00000000";
const markOfNumber = (number: number): string => number.toString(16).padStart(2 * MARK_BYTES, "0");

/** Adds an incarnation that took part in only some of its groups. */
export function addUnproven(
  earlier: UnprovenBoots | undefined,
  { incarnation, frame = -1, marks }: VainBoots,
): UnprovenBoots {
  const all = [...(earlier?.marks ?? []), markOfNumber(incarnation), markOfNumber(frame + 1), ...marks.toReversed()];
  return { to: incarnation, marks: all.slice(0, MAX_BOOTS) };
}

/** Returns what a boot names: those of its own incarnation and, where a nonce has the room, the unproven ones before. */
export function namedBoots(own: readonly string[], unproven: UnprovenBoots | undefined): readonly string[] {
  const all = [...(unproven?.marks ?? []), ...own];
  return all.length < MAX_BOOTS ? all : own;
}

function unprovenOf(
  nonce: Uint8Array,
): { readonly incarnation: number; readonly logEnd: number; readonly activeBoot: string }[] {
  const found = [];
  for (let at = RANDOM_BYTES; at + 2 * MARK_BYTES <= nonce.length; at += MARK_BYTES) {
    const mark = bootMark(nonce.subarray(at));
    if (!mark.startsWith(HEADING)) continue;
    at += MARK_BYTES;
    found.push({
      incarnation: parseInt(mark, 16),
      logEnd: parseInt(bootMark(nonce.subarray(at)), 16),
      activeBoot: bootMark(nonce.subarray(at + MARK_BYTES)),
    });
  }
  return found;
}

/** One start of a process. */
export interface Life {
  /** From its identity file: rises with every start after one that took part in something. */
  readonly incarnation: number;
  /** 16 random bytes of this start, then the marks of the earlier boots that it names. */
  readonly bootNonce: Uint8Array;
  /** Number of the frame after the last one in its log at this start; 0 or absent: not said. */
  readonly logEnd?: number;
}

/** Whether `life` names all boots that its disk had in the incarnation of `met`, and `met` is not among them: that ran on another disk. */
export function isOfAnotherDisk(life: Life, met: Life): boolean {
  const namesAll = [life, ...unprovenOf(life.bootNonce)].some(({ incarnation }) => incarnation === met.incarnation);
  return namesAll && Buffer.compare(life.bootNonce, met.bootNonce) !== 0 && !isNamedBy(life.bootNonce, met.bootNonce);
}

/** Returns where the log of `life` ended at its first start after the boot with that mark, as far back as it tells; 0: not said. */
export function logEndAfter(
  life: Life,
  { incarnation, boot }: { readonly incarnation: number; readonly boot: string | undefined },
): number {
  const next = unprovenOf(life.bootNonce).find((each) => {
    const wasInactive = each.incarnation === incarnation && boot !== undefined && boot !== each.activeBoot;
    return each.logEnd > 0 && (each.incarnation > incarnation || wasInactive);
  });
  return (next ?? life).logEnd ?? 0;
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
function isNamedBy(later: Uint8Array, nonce: Uint8Array): boolean {
  const mark = bootMark(nonce);
  for (let at = RANDOM_BYTES; at + MARK_BYTES <= later.length; at += MARK_BYTES) {
    if (bootMark(later.subarray(at)) === mark) return true;
  }
  return false;
}
