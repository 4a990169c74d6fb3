/** Applies CMD_MIRROR, which writes rows of the primary's archive into a standby's region. */
import { RheaError } from "@rhea/common";
import { ROW_OVERHEAD } from "@rhea/etcd";
import {
  FenceMode,
  VERSION_ROWS_LEVEL,
  keyspaceAt,
  decodeLock,
  encodeLock,
  type Extent,
  type StoredRow,
} from "@rhea/proto";
import { HISTORY, KEYSPACES, LOCKS } from "../../format/keys.js";
import { encodeEnvelope, valueIn } from "../../format/value-envelope.js";
import { decodeMirror } from "../commands/standby.js";
import { whyUnsplittable } from "../keyspace/unsplittable.js";
import type { Region } from "../region.js";
import type { StateChange } from "../apply/outcome.js";
import type { EntryCommand } from "../apply/read-entry.js";
import { raiseHistoryTime } from "../history/entry-time.js";
import { writeRevision, type Row } from "../apply/write-revision.js";
import { supersededError } from "./fence.js";

function encodeRow(row: StoredRow, revision: number, nowMs: number): Row {
  const { key } = row;
  if (row.kind === "delete") return { key, envelope: undefined };
  const endsAt = nowMs + row.expiresAtMs;
  const value = key.startsWith(LOCKS) ? encodeLock({ ...decodeLock(row.value), endsAt }) : row.value;
  return { key, envelope: encodeEnvelope(key, value, revision, endsAt) };
}

/** A loaded keyspace counts its own rows. PD needs the size of an unloaded one too. */
async function keyspaceSizeAfter({ context, size }: Region, rows: readonly StoredRow[]): Promise<Extent> {
  await context.overlay.prefetch(
    rows.map(({ key }) => key),
    "high",
  );
  let { bytes, keys } = size;
  for (const row of rows) {
    const before = context.overlay.get(row.key);
    const added = Number(row.kind === "put") - Number(before !== undefined);
    bytes += added * ROW_OVERHEAD + (row.kind === "put" ? row.value.length : 0) - (before ? valueIn(before).length : 0);
    keys += added;
  }
  return { bytes, keys: Math.max(1, keys) };
}

/** Changes nothing. */
export async function prepareMirror(
  region: Region,
  { command, origin, featureLevel }: EntryCommand,
): Promise<RheaError | StateChange> {
  const { generation, revision, rows } = decodeMirror(command);
  const { fence, regionId, descriptor, context } = region;
  if (fence?.mode !== FenceMode.FENCE_MIRROR)
    return new RheaError("OPERATION_REFUSED", `region ${regionId} is not fenced as a standby's`);
  if (generation < fence.generation) return supersededError(region, generation);
  const ofKeyspace = rows.filter(({ key }) => key.startsWith(KEYSPACES));
  if (keyspaceAt(descriptor.start, descriptor.end) === undefined && ofKeyspace.some(({ kind }) => kind === "put"))
    return new RheaError("NOT_FOUND", `region ${regionId} is no keyspace's: have PD place the keyspace first`);
  const size = ofKeyspace.length === 0 ? undefined : await keyspaceSizeAfter(region, ofKeyspace);
  return (state) => {
    if (generation > fence.generation) state.setFence({ ...fence, generation });
    state.revision = Math.max(region.revision, revision);
    writeRevision(
      region,
      state,
      rows.map((row) => encodeRow(row, region.revision + 1, region.time.timestamp)),
      undefined,
      // The histories are among the mirrored rows.
      [],
    );
    // Only a region with a history time is trimmed after a promotion.
    if (featureLevel >= VERSION_ROWS_LEVEL && rows[0]?.key.startsWith(HISTORY))
      raiseHistoryTime(state, origin?.timeMs ?? 0);
    if (size !== undefined && whyUnsplittable(descriptor, context.overlay) !== undefined) region.size.setExact(size);
  };
}
