/** The reads of a standby's agent. They pass the fence, and wait for no transaction. */
import { RheaError, RowBlockWriter, fromLatin1, toLatin1 } from "@rhea/common";
import { Fence, toBytes, type Read, type ReadResultInit } from "@rhea/proto";
import { USER_NAMESPACES, namespaceRange } from "../../format/keys.js";
import { decodeEnvelope, expiryOf } from "../../format/value-envelope.js";
import { inSlices } from "../../kv/engine.js";
import { boundOutOfRange } from "../commands/command-range.js";
import { keyError } from "../epoch-errors.js";
import type { RegionView } from "../view.js";

const PAGE = { bytes: 1_000_000, rows: 4_096 } as const;
const SLICE_ROWS = 512;

export function readFence({ fence, revision }: RegionView): ReadResultInit {
  return { value: toBytes(Fence, { ...fence, revision }) };
}

/** A page of stored rows as a row block, in which expiries count from now. Expired rows are included. */
export async function readStoredRows(region: RegionView, read: Read): Promise<ReadResultInit> {
  const outside = boundOutOfRange(read, region.descriptor);
  if (outside !== undefined) throw keyError(region, toLatin1(outside));
  if (!USER_NAMESPACES.some((namespace) => namespace === read.rowKind))
    throw new RheaError("INVALID_ARGUMENT", `a read of rows needs one of the kinds ${USER_NAMESPACES.join(", ")}`);
  const range = namespaceRange(read.rowKind, toLatin1(read.key), toLatin1(read.endKey));
  const [block, nowMs] = [new RowBlockWriter(), region.time.now()];
  for await (const slice of inSlices(region.context.overlay.iterate(range), SLICE_ROWS)) {
    for (const { key, value } of slice) {
      block.add({ kind: "put", key, value: decodeEnvelope(key, value), expiresAtMs: expiryOf(value) - nowMs });
      if (block.byteLength >= PAGE.bytes || block.rowCount >= PAGE.rows)
        return { value: block.finish(), more: true, lastKey: fromLatin1(key.slice(1)) };
    }
  }
  return { value: block.finish() };
}
