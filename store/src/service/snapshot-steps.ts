/**
 * Serves the steps of snapshot reads that a client addresses to the store rather than to one of its regions.
 *
 * A cut locks keys in several regions to capture them at one instant, and a pin is an engine snapshot that keeps such a
 * state for later reads. A cut's parts must be disjoint and in key order, because locking in that order avoids
 * deadlocks with transactions. Each part is checked against the caller's grants before any lock is taken.
 */
import { RheaError } from "@rhea/common";
import { ReadKind, SNAPSHOT_LIMITS, SnapshotStep } from "@rhea/proto";
import type { Read, ReadCut, ReadResultInit } from "@rhea/proto";
import type { ReplySink } from "../region/reply-sink.js";
import { checkSnapshotRead, rangeOfRead } from "../region/snapshot-reads/stamped-read.js";
import { readOfPart } from "../snapshot-reads/cut-participant.js";
import { decodeCut } from "../snapshot-reads/decode-cut.js";
import type { ServedEngine } from "./served-engine.js";

interface Request {
  readonly id: number;
  readonly read: Read;
  readonly sink: ReplySink;
  readonly user: number;
  /** Why the caller's grants do not allow a read. */
  readonly refusalOf: (read: Read) => RheaError | undefined;
}

export function isForStore({ kind, snapshot }: Read): boolean {
  return kind === ReadKind.READ_SNAPSHOT || snapshot?.step === SnapshotStep.SNAPSHOT_READ_PINNED;
}

/** A step that reads no rows must not count as a scan or multi-get in the metrics. */
export function timedKindOf({ kind, snapshot }: Read): ReadKind {
  return snapshot === null || snapshot.step === SnapshotStep.SNAPSHOT_READ ? kind : ReadKind.READ_SNAPSHOT;
}

/** Responds through the sink. */
export function serveSnapshotStep(engine: ServedEngine, request: Request): void {
  const { id, read, sink } = request;
  const serve = (): Promise<void> =>
    execute(engine, request).then(
      (result) => sink.read(id, result),
      (error: unknown) => sink.error(id, RheaError.from(error)),
    );
  if (read.kind === ReadKind.READ_SNAPSHOT || sink.whenReady === undefined) void serve();
  else sink.whenReady({ mayTakeLong: true, serve });
}

async function execute({ pins, readCuts }: ServedEngine, request: Request): Promise<ReadResultInit> {
  const { read, sink, user } = request;
  const { snapshot } = read;
  switch (snapshot?.step) {
    case SnapshotStep.SNAPSHOT_READ_PINNED:
      return pins.read(snapshot.pinIds[0] ?? 0, user, read, sink);
    case SnapshotStep.SNAPSHOT_CUT:
      return { stamps: await readCuts.take(admitCut(snapshot.cut, request), user) };
    case SnapshotStep.SNAPSHOT_RENEW:
      for (const id of snapshot.pinIds) pins.renew(id, user);
      return {};
    case SnapshotStep.SNAPSHOT_RELEASE:
      for (const id of snapshot.pinIds) pins.release(id, user);
      return {};
    default:
      throw new RheaError("INVALID_ARGUMENT", "READ_SNAPSHOT needs a step that cuts, renews or releases");
  }
}

function admitCut(bytes: Uint8Array, { refusalOf }: Request): ReadCut {
  const cut = decodeCut(bytes);
  if (cut === undefined || cut.parts.length > SNAPSHOT_LIMITS.lockedRegions) {
    const why = `keys that keep changing can be read at one instant in at most ${SNAPSHOT_LIMITS.lockedRegions} regions`;
    throw new RheaError("BATCH_TOO_LARGE", `${why}: read fewer, or pass consistent: false`);
  }
  let previousEnd: string | undefined;
  for (const read of cut.parts.map(readOfPart)) {
    checkSnapshotRead(read);
    const refusal = refusalOf(read);
    if (refusal !== undefined) throw refusal;
    const { start, end } = rangeOfRead(read);
    if (previousEnd === "" || start < (previousEnd ?? ""))
      throw new RheaError("INVALID_ARGUMENT", "the parts of a cut overlap, or are not in key order");
    previousEnd = end;
  }
  // Otherwise thousands of parts in two regions could prolong the first lock.
  if (new Set(cut.parts.map(({ regionId }) => regionId)).size < cut.parts.length)
    throw new RheaError("INVALID_ARGUMENT", "a cut has several parts in one region");
  return cut;
}
