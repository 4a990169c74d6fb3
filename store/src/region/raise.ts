/**
 * Applies CMD_RAISE, which moves a region's counters past numbers that lost writes may have used
 * (docs/internals/counters.md).
 */
import { yieldBeforeLongStep } from "@rhea/common";
import { FOREIGN_REPEATS_LEVEL, FenceMode, type Command, type Raise } from "@rhea/proto";
import { SEQUENCES, namespaceRange } from "../format/keys.js";
import { decodeEnvelope, encodeEnvelope } from "../format/value-envelope.js";
import { raisedKeyspaceRecord } from "./keyspace/raised-record.js";
import { inSlices } from "../kv/engine.js";
import { decodeSequence, encodeSequence } from "./commands/decision.js";
import { decodeRaise } from "./commands/raise.js";
import type { Region } from "./region.js";
import type { StateChange } from "./apply/outcome.js";
import { writeRevision, type Row } from "./apply/write-revision.js";

const SLICE_ROWS = 512;

const saturatingAdd = (a: number, b: number): number => Math.min(a + b, Number.MAX_SAFE_INTEGER);

/** Reads what the command needs, and changes nothing. Throws CORRUPTION. */
export async function prepareRaise(region: Region, command: Command, featureLevel: number): Promise<StateChange> {
  const raise = decodeRaise(command);
  const raiseCounters = await prepareCounters(region, raise);
  if (raise.repeatsBefore === 0 || featureLevel < FOREIGN_REPEATS_LEVEL) return raiseCounters;
  return (state) => {
    raiseCounters(state);
    state.sessions.refuseBefore(raise.repeatsBefore, state.time.timestamp);
  };
}

/** The margins are added only if the command raises the revision, so a repeated command does not add them twice. */
async function prepareCounters(region: Region, raise: Raise): Promise<StateChange> {
  const { revision, sequenceFloor, sequenceMargin, keyspaceMargin } = raise;
  if (revision <= region.revision) {
    return (state) => {
      if (sequenceFloor <= region.sequenceFloor) return;
      state.sequenceFloor = sequenceFloor;
      // Backups detect changes by the revision.
      writeRevision(region, state, []);
    };
  }
  const rows = sequenceMargin === 0 ? [] : await advancedSequences(region, sequenceMargin);
  const record = keyspaceMargin === 0 ? undefined : await raisedKeyspaceRecord(region, keyspaceMargin);
  if (record !== undefined) rows.push(record);
  return (state) => {
    const { keyspaces } = region.context;
    region.changes.discard();
    // A forced recovery ends with a raise. This tells a standby's agent that the rows are no longer those it wrote.
    if (region.fence?.mode === FenceMode.FENCE_MIRROR)
      state.setFence({ ...region.fence, mode: FenceMode.FENCE_CLOSED });
    // Reloading the keyspace also ends its open watches, whose clients may have seen lost events.
    if (record !== undefined) keyspaces.forget(region);
    writeRevision(region, state, rows);
    state.revision = revision;
    state.sequenceFloor = Math.max(sequenceFloor, saturatingAdd(region.sequenceFloor, sequenceMargin));
    keyspaces.reconcile(region);
  };
}

async function advancedSequences({ context, descriptor, revision }: Region, margin: number): Promise<Row[]> {
  const range = namespaceRange(SEQUENCES, descriptor.start, descriptor.end);
  const rows: Row[] = [];
  for await (const slice of inSlices(context.overlay.iterate(range), SLICE_ROWS)) {
    for (const { key, value } of slice) {
      const next = saturatingAdd(decodeSequence(decodeEnvelope(key, value)), margin);
      rows.push({ key, envelope: encodeEnvelope(key, encodeSequence(next), revision + 1) });
    }
    await yieldBeforeLongStep(context.env.scheduler);
  }
  return rows;
}
