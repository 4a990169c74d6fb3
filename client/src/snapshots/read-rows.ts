/**
 * Reads a list of keys, by default as they were at one instant. The first round reads each region with a stamp of its
 * state, and the second validates that none has changed. If one has, the stores briefly lock the keys and pin engine
 * snapshots of one instant (a cut), from which the keys are read again.
 */
import { RheaError, toLatin1 } from "@rhea/common";
import { LIMITS, ReadKind, SnapshotStep, type KeyValue, type ReadInit } from "@rhea/proto";
import type { CallContext } from "../calls/call-context.js";
import { fanOut } from "../calls/fan-out.js";
import type { ConsistentReadOptions } from "../options.js";
import { readModeOf, wantsOneInstant, type ReadMode } from "../read-mode.js";
import { covers } from "../routing/route.js";
import { backOff, lockedCut } from "./cut.js";
import { ExpiryGroups, withWholeGroups } from "./expiry-groups.js";
import { required, areOneInstant, areStamped, areUnchanged, partAt, partOf, sendTo, type Part } from "./parts.js";
import { readPinned, withPins } from "./pins.js";
import { ReadCall, responseOf } from "./read-call.js";
import { shareRead, type Found } from "./shared-reads.js";

const WITH_STAMP = { step: SnapshotStep.SNAPSHOT_READ };
/** Longer lists are rarely the same, and cost more to compare. */
const MAX_SHARED_KEYS = 64;
const FROM_LEADER = readModeOf(undefined, "leader");

interface RowOptions extends ConsistentReadOptions {
  /** For a caller that needs only the revisions. */
  readonly mayOmitValues?: boolean;
}

interface Rows {
  /** In the order of the keys, with their revisions. They share memory with the stores' messages. */
  readonly rows: (KeyValue | undefined)[];
  /** False if the options opted out, or the values exceeded `maxBytes`. */
  readonly isConsistent: boolean;
}

/** If the values exceed `maxBytes`, the result lacks rows and is not consistent. */
export function readRows(
  ctx: CallContext,
  keys: readonly Buffer[],
  options?: RowOptions,
  name = "multiGet",
  maxBytes = Infinity,
): Promise<Rows> {
  return ReadCall.run(ctx, name, options, (call) =>
    withWholeGroups(call, async () => {
      const [found, isConsistent] = await readOrShare(call, keys, options, maxBytes);
      const groups = new ExpiryGroups();
      return [{ rows: inOrderOf(keys, found.filter(groups.isVisible)), isConsistent }, groups];
    }),
  );
}

export function inOrderOf(keys: readonly Buffer[], found: readonly KeyValue[]): (KeyValue | undefined)[] {
  const byKey = new Map<string, KeyValue>();
  for (const row of found) byKey.set(toLatin1(row.key), row);
  return keys.map((key) => byKey.get(toLatin1(key)));
}

function readOrShare(
  call: ReadCall,
  keys: readonly Buffer[],
  options: RowOptions | undefined,
  maxBytes: number,
): Promise<Found> {
  const mode = readModeOf(options, call.ctx.options.readFrom);
  const names =
    keys.length <= MAX_SHARED_KEYS && wantsOneInstant(options, mode) ? keys.map((key) => toLatin1(key)) : [];
  const route = call.ctx.router.get(names[0] ?? "");
  if (route === undefined || names.every((name) => covers(route, name)))
    return readFound(call, keys, options, maxBytes);
  const id = JSON.stringify([mode.prefers, options?.mayOmitValues, maxBytes, ...names.sort()]);
  return shareRead(call, id, (endFirstRound) => readFound(call, keys, options, maxBytes, endFirstRound));
}

async function readFound(
  call: ReadCall,
  keys: readonly Buffer[],
  options: RowOptions | undefined,
  maxBytes: number,
  endFirstRound?: () => void,
): Promise<Found> {
  const mode = readModeOf(options, call.ctx.options.readFrom);
  const snapshot = wantsOneInstant(options, mode) ? WITH_STAMP : undefined;
  for (let attempt = 0; ; attempt++) {
    const [found, parts] = await readCurrent(
      call,
      keys,
      { ...mode, keysOnly: options?.mayOmitValues },
      snapshot,
      maxBytes,
    );
    endFirstRound?.();
    if (!areStamped(parts)) return [found, false];
    // A shared read validates even a single part, because another call may have joined after the store read it.
    if (await (endFirstRound ? areUnchanged : areOneInstant)(call, parts)) return [found, true];
    const cut = await lockedCut(call, parts, { pin: true, isRetry: attempt > 0 });
    const pinned = cut && (await withPins(call, cut, () => readKeysAt(call, cut, keys)));
    if (pinned !== undefined) return [pinned, true];
    await backOff(call, attempt);
  }
}

/** Reads each region at a moment of its own. */
async function readCurrent(
  call: ReadCall,
  keys: readonly Buffer[],
  { stale, maxStalenessMs, isStale, prefers, keysOnly }: ReadMode & Pick<ReadInit, "keysOnly">,
  snapshot: ReadInit["snapshot"],
  maxBytes = Infinity,
): Promise<[found: KeyValue[], parts: (Part | undefined)[]]> {
  const found: KeyValue[] = [];
  const parts: (Part | undefined)[] = [];
  let bytes = 0;
  const keysOf = (pieces: readonly { readonly key: Buffer }[]): Buffer[] => pieces.map(({ key }) => key);
  const [failure] = await fanOut(
    call.ctx,
    keys.map((key) => ({ key, start: toLatin1(key) })),
    {
      name: call.name,
      isStale,
      prefers,
      maxPieces: LIMITS.readKeys,
      read: (pieces) => ({
        kind: ReadKind.READ_MULTI_GET,
        keys: keysOf(pieces),
        stale,
        maxStalenessMs,
        keysOnly,
        withRevisions: true,
        snapshot,
      }),
      onResponse(pieces, result, operation) {
        const response = responseOf(result, operation);
        for (const { value } of response.result.entries) bytes += value.length;
        if (bytes <= maxBytes) found.push(...response.result.entries);
        const part = snapshot ? required(call, partOf(response, response.route, keysOf(pieces))) : undefined;
        parts.push(bytes <= maxBytes ? part : undefined);
      },
    },
    call.options,
  );
  if (failure !== undefined) throw failure.error;
  return [found, parts];
}

/** Reads keys from the pins of a cut that covers them. Throws SNAPSHOT_EXPIRED. */
export async function readKeysAt(call: ReadCall, cut: readonly Part[], keys: readonly Buffer[]): Promise<KeyValue[]> {
  const byPart = new Map<Part, Buffer[]>();
  for (const key of keys) {
    const part = partAt(cut, toLatin1(key));
    byPart.getOrInsert(part, []).push(key);
  }
  const readPart = ([part, own]: [Part, Buffer[]]): Promise<readonly KeyValue[]> =>
    readPinned(call, part, {
      pinned: (snapshot) => readFromPin(call, part, own, snapshot),
      current: () => readCurrent(call, own, FROM_LEADER, WITH_STAMP),
    });
  return (await Promise.all([...byPart].map(readPart))).flat();
}

/** Asks for half of the keys at a time if they, or their values, exceed one message. */
async function readFromPin(
  call: ReadCall,
  part: Part,
  keys: readonly Buffer[],
  snapshot: ReadInit["snapshot"],
): Promise<readonly KeyValue[]> {
  try {
    const read = { kind: ReadKind.READ_MULTI_GET, keys, withRevisions: true, snapshot };
    if (keys.length <= LIMITS.readKeys) return (await sendTo(call, part, read)).result.entries;
  } catch (error) {
    if (keys.length === 1 || RheaError.from(error).code !== "BATCH_TOO_LARGE") throw error;
  }
  const halves = [keys.slice(0, keys.length >> 1), keys.slice(keys.length >> 1)];
  return (await Promise.all(halves.map((half) => readFromPin(call, part, half, snapshot)))).flat();
}
