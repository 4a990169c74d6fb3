/**
 * Keeps fencing tokens, sequences and timestamps from going back. A margin stands for the numbers issued after the
 * newest point.
 */
import { timestampParts, type RheaClient } from "@rhea/client";
import { fromLatin1 } from "@rhea/common";
import { defaultMargins, repeatsBefore } from "@rhea/proto";
import { NAMESPACE, type MaterializedRow } from "./materialize.js";
import { renamed } from "./keys.js";
import { mergeJoin, type Batches } from "./layers.js";
import { targetPrefix, type RestoreRequest } from "./request.js";
import type { RestoreSource } from "./source.js";

/** Covers the skew between the old PD's clock and this one. The CLI's plan prints it as "+1 min". */
export const TIMESTAMP_MARGIN_MS = 60_000;
const SEQUENCES_PER_CALL = 1_024;

export interface Margins {
  readonly revisions: number;
  readonly sequences: number;
}

/**
 * The margins for counters that were read `elapsedMs` ago. They must be linear in `elapsedMs`, because the plan for
 * keyspaces extrapolates from two samples.
 */
export function marginsAfter({ revisionMargin, sequenceMargin }: RestoreRequest, elapsedMs: number): Margins {
  const { revision, sequence } = defaultMargins(elapsedMs);
  return { revisions: revisionMargin ?? revision, sequences: sequenceMargin ?? sequence };
}

export interface CounterPlan {
  readonly request: RestoreRequest;
  readonly source: RestoreSource;
  readonly margins: Margins;
  /** A prefix is restored into the cluster that it came from, whose counters have never gone back. */
  readonly hasLiveCounters: boolean;
  /** The target is the cluster that wrote the backup, and so knows which writes it has applied. */
  readonly isInPlace: boolean;
}

export const saturatingSum = (a: number, b: number): number => Math.min(a + b, Number.MAX_SAFE_INTEGER);

/** The sequences of both points under their names in the target, each with the higher of its two values. */
export function archivedSequences({ request, source }: CounterPlan): Batches<{ key: Buffer; next: number }> {
  // The format of the store's `encodeSequence`.
  const nextOf = (row: MaterializedRow | undefined): number => row?.value.readDoubleLE(0) ?? 0;
  const { chosen, newest } = source;
  return mergeJoin(chosen.rows(NAMESPACE.sequences), newest.rows(NAMESPACE.sequences), (earlier, later) => {
    const row = earlier ?? later;
    return row && { key: fromLatin1(renamed(request.scope, row).key), next: Math.max(nextOf(earlier), nextOf(later)) };
  });
}

async function restoreSequences(client: RheaClient, plan: CounterPlan): Promise<void> {
  for await (const batch of archivedSequences(plan)) {
    for (let start = 0; start < batch.length; start += SEQUENCES_PER_CALL) {
      let part = batch.slice(start, start + SEQUENCES_PER_CALL);
      if (plan.hasLiveCounters) {
        const live = await Promise.all(part.map(({ key }) => client.getLatestSequence(key)));
        part = part.filter(({ next }, index) => (live[index] ?? 0) < next);
      }
      const raised = part.map(({ key, next }) => ({ key, next: saturatingSum(next, plan.margins.sequences) }));
      if (raised.length > 0) await client.raiseSequences(raised);
    }
  }
}

/** Never lowers a counter, so it can be repeated. */
export async function restoreCounters(client: RheaClient, plan: CounterPlan, nowMs: number): Promise<void> {
  const { chosen, newest, heads } = plan.source;
  await restoreSequences(client, plan);
  if (plan.hasLiveCounters) return;
  const points = [chosen.point, newest.point, ...heads];
  // All regions share one floor: a merge after the newest point may have raised any revision to its neighbour's.
  const revision = Math.max(...points.map(({ highestRevision }) => highestRevision));
  const floor = [...chosen.ranges, ...newest.ranges].reduce((max, range) => Math.max(max, range.sequenceFloor), 0);
  // A time in the future would refuse the restore's own writes.
  const pointMs = Math.floor(Math.min(chosen.point.timeMs, nowMs));
  // The clients of an open cluster have writes in flight, which must not be taken for repeats.
  const refusedBefore = plan.request.scope.kind === "cluster" ? repeatsBefore(pointMs, nowMs) : pointMs;
  await client.raiseCounters({
    repeatsBefore: plan.isInPlace ? 0 : refusedBefore,
    prefix: fromLatin1(targetPrefix(plan.request.scope)),
    revision: revision + plan.margins.revisions,
    sequenceFloor: saturatingSum(floor, plan.margins.sequences),
  });
  const issuedMs = points.map(({ metadata }) => timestampParts(BigInt(metadata?.timestamp ?? 0)).physicalMs);
  await client.admin.raiseTimestamps(Math.ceil(Math.max(nowMs, ...issuedMs)) + TIMESTAMP_MARGIN_MS);
}
