/**
 * Boot nonces, by which other stores detect a rolled-back or copied disk. The incarnation counter rises only after a
 * boot that participated in raft; otherwise a stale disk could overtake the real one just by restarting often. Boots
 * within one incarnation differ in their nonces, and each nonce lists the marks (8-byte prefixes) of the earlier ones.
 * A store that has seen a boot missing from that list has seen another disk. Other stores and PD parse nonces, and
 * `identity.json` holds `VainBoots` and `UnprovenBoots` as JSON, so neither the layout nor those field names may
 * change.
 */

/** Random bytes at the beginning of a boot nonce; the marks of earlier boots follow. */
const RANDOM_BYTES = 16;
/** Bytes of a boot nonce by which later boots name it. */
const MARK_BYTES = 8;
/** Follows the mark in a nonce that names its disk, and precedes the first 4 bytes of that disk's UUID. In hex. */
const DISK_TAG = "75756964";
/** The most boots that are listed. Old ones matter, because other stores may have seen no later one. */
const MAX_BOOTS = 4_096;
/** The longest boot nonce. */
export const MAX_NONCE_BYTES = RANDOM_BYTES + MAX_BOOTS * MARK_BYTES;

/** The inactive ("vain") boots of an incarnation: those that ended, or still wait, without participating in raft. */
export interface VainBoots {
  /**
   * The incarnation that these boots belong to. Older versions advance the identity's incarnation without updating this
   * record.
   */
  readonly incarnation: number;
  /** The first 8 bytes of their boot nonces, the oldest first. */
  readonly marks: readonly string[];
  /** The log's newest frame (write batch) at the first of these boots. Absent if none has opened the log. */
  readonly frame?: number;
}

/**
 * Incarnations that ran some groups before the stale-disk check had finished for all, or without PD's confirmation. A
 * store that had not responded may know that the disk is stale, so the higher incarnations that follow prove nothing.
 * Later nonces therefore list these boots too.
 */
export interface UnprovenBoots {
  /** The last such incarnation. The record applies only to the one after it. */
  readonly to: number;
  /**
   * Per incarnation, oldest first: a heading with its number, the log's end at its start (0 if unknown), and the marks
   * of its boots, the active one first.
   */
  readonly marks: readonly string[];
}

/** A heading is an incarnation as 8 bytes, so it starts with 32 zero bits, which a random mark almost never does. */
const HEADING = "00000000";
const markOfNumber = (number: number): string => number.toString(16).padStart(2 * MARK_BYTES, "0");

/** Adds an incarnation that participated in only some of its groups. */
export function addUnproven(
  earlier: UnprovenBoots | undefined,
  { incarnation, frame = -1, marks }: VainBoots,
): UnprovenBoots {
  const all = [...(earlier?.marks ?? []), markOfNumber(incarnation), markOfNumber(frame + 1), ...marks.toReversed()];
  return { to: incarnation, marks: all.slice(0, MAX_BOOTS) };
}

/** Returns the marks for a new nonce: those of its own incarnation, preceded by the unproven ones if they fit. */
export function listedBoots(own: readonly string[], unproven: UnprovenBoots | undefined): readonly string[] {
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

/** One boot of a process: its incarnation and boot nonce. */
export interface Life {
  /** From its identity file: rises with every start after one that participated in raft. */
  readonly incarnation: number;
  /** 16 random bytes of this start, then the marks of the earlier boots that it names. */
  readonly bootNonce: Uint8Array;
  /** Number of the frame after the last one in its log at this start; 0 or absent: unspecified. */
  readonly logEnd?: number;
}

/**
 * Whether the recorded boot `met` ran on another disk than the boot `life`: the nonce of `life` lists all boots of the
 * incarnation of `met`, and `met` is not among them.
 */
export function isOfAnotherDisk(life: Life, met: Life): boolean {
  const listsAllBoots = [life, ...unprovenOf(life.bootNonce)].some(
    ({ incarnation }) => incarnation === met.incarnation,
  );
  return (
    listsAllBoots && Buffer.compare(life.bootNonce, met.bootNonce) !== 0 && !isListedIn(life.bootNonce, met.bootNonce)
  );
}

/**
 * Returns where the log on the disk of `life` ended at its first start after the given boot, as far back as the nonce
 * shows. 0 if unknown.
 */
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

/**
 * Makes the nonce of a boot from its own 16 random bytes and the marks of the boots before it. With the identity's
 * `uuid`, the nonce also names the disk, so that stores that know this one refuse an empty disk in any incarnation.
 */
export function bootNonceAfter(earlier: readonly string[], random: Uint8Array, uuid?: string): Uint8Array {
  const nonce = Buffer.concat([random, Buffer.from(earlier.join(""), "hex")]);
  if (uuid !== undefined) nonce.write(DISK_TAG + uuid, MARK_BYTES, RANDOM_BYTES - MARK_BYTES, "hex");
  return nonce;
}

/** Whether both boots name their disks, and those were initialized separately. */
export function hasOtherUuid(life: Life, met: Life): boolean {
  const names = [life, met].map(({ bootNonce }) => bootMark(bootNonce.subarray(MARK_BYTES)));
  return names.every((name) => name.startsWith(DISK_TAG)) && names[0] !== names[1];
}

/** Returns the marks of the inactive boots of `incarnation`. */
export function marksOf(incarnation: number, boots: VainBoots | undefined): readonly string[] {
  return boots?.incarnation === incarnation ? boots.marks : [];
}

/** Adds a boot that has not participated in raft yet. */
export function addBoot(incarnation: number, earlier: VainBoots | undefined, nonce: Uint8Array): VainBoots {
  return { ...earlier, incarnation, marks: [...(earlier?.marks ?? []), bootMark(nonce)].slice(-MAX_BOOTS) };
}

/** Whether a boot names another one as an earlier boot of its incarnation. */
function isListedIn(later: Uint8Array, nonce: Uint8Array): boolean {
  const mark = bootMark(nonce);
  for (let at = RANDOM_BYTES; at + MARK_BYTES <= later.length; at += MARK_BYTES) {
    if (bootMark(later.subarray(at)) === mark) return true;
  }
  return false;
}
