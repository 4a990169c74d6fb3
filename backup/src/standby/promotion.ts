/**
 * Turns a standby into the primary. Once its record says `Promoting`, the rest needs no location, and is repeatable.
 */
import { decodeRowBlock } from "@rhea/common";
import {
  engineRange,
  FenceMode,
  PolicyParts,
  ROW_KINDS,
  defaultMargins,
  policyCallsOf,
  repeatsBefore,
  type StoredRow,
} from "@rhea/proto";
import { listHeads } from "../repository/chain.js";
import { entryNamed, parseChain } from "../repository/names.js";
import { readObject } from "../repository/read-blocks.js";
import { findPoint } from "../repository/resolve.js";
import type { Repository } from "../repository/restore-point.js";
import { currentEpoch, siteOf, withEpoch, type Position } from "../repository/sites.js";
import { TIMESTAMP_MARGIN_MS, saturatingSum } from "../restore/counters.js";
import type { Batches } from "../restore/layers.js";
import { restartedLeaseMs } from "../restore/locks.js";
import { ALL_KEYS } from "../restore/materialize.js";
import { refusal, type LocalSite } from "./local-site.js";
import { mirrorRows } from "./mirror-rows.js";
import { withdrawAccess } from "./withdrawn-access.js";

/** Merges add to a revision until the fences close, and a region gets the margins only if its revision is raised. */
const REVISION_HEADROOM = 1_000_000;

type PromotionEnvironment = Parameters<typeof withdrawAccess>[2];

/** What a forced failover adds to the counters, instead of a restore's defaults. */
export interface FailoverMargins {
  readonly revisionMargin?: number | undefined;
  readonly sequenceMargin?: number | undefined;
}

function wholePosition({ record: { position, applying } }: LocalSite): Position {
  if (position !== undefined && applying === undefined) return position;
  const why =
    position === undefined
      ? "its first copy is unfinished, or that after a drill"
      : "it must first finish applying a point from the location";
  throw refusal("OPERATION_REFUSED", `the standby cannot be promoted, because ${why}`);
}

/** The standby's locks, which are those of its position, with leases that begin now. */
async function restartedLocks({ calls, call }: LocalSite): Promise<StoredRow[]> {
  const rows = await calls.allRows(ROW_KINDS.locks.prefix, ALL_KEYS, call);
  return rows.map((row) =>
    row.kind === "put" ? { ...row, expiresAtMs: restartedLeaseMs(row.value, row.expiresAtMs) } : row,
  );
}

/** Replaces the locks, and returns a revision above that of every row. */
async function prepare(site: LocalSite, handedOver: readonly StoredRow[]): Promise<number> {
  const revision = wholePosition(site).highestRevision;
  const replaced = [engineRange(ROW_KINDS.locks.prefix, ALL_KEYS)];
  async function* rowsOf(kind: string): Batches<StoredRow> {
    yield handedOver.filter(({ key }) => key.startsWith(kind));
  }
  for (const { prefix: kind } of [ROW_KINDS.values, ROW_KINDS.locks])
    await mirrorRows(site, { kind, rows: rowsOf(kind), replaced, revision, nowMs: () => 0 });
  const fences = await site.calls.fences(ALL_KEYS, site.call);
  const highest = fences.reduce((max, fence) => Math.max(max, fence.revision), revision);
  return highest + REVISION_HEADROOM;
}

/** For the successor in a switchover. It takes over the locks that were held, and deletes expired keys. */
export async function beginTakeover(site: LocalSite, repository: Repository, locksObject: string): Promise<void> {
  const rows = [...decodeRowBlock(await readObject(repository, locksObject))].filter((row) => row.kind === "put");
  await site.update({ role: "Promoting", promotedRevision: await prepare(site, rows) });
}

/** A cluster that was restored from the primary has newer data, and no failover would fence it. */
export async function refuseIfRestored(site: LocalSite, repository: Repository): Promise<void> {
  const isMember = (id: number): boolean => siteOf([site.record], id) !== undefined;
  if ((await listHeads(repository.store)).every(({ chain }) => isMember(parseChain(chain).clusterId))) return;
  const { clusterId: successorOf } = parseChain(entryNamed(wholePosition(site).manifest.name).chain);
  const { clusterId } = await findPoint(repository, { successorOf });
  if (!isMember(clusterId))
    throw refusal(
      "OPERATION_REFUSED",
      `cluster ${clusterId} was restored from the primary, and has newer data: use that, or restore its backup`,
    );
}

/** Starts a new epoch from the standby's position. The margins stand for the numbers that lost writes may have used. */
export async function beginFailover(
  site: LocalSite,
  { store: { location } }: Repository,
  nowMs: number,
  given: FailoverMargins,
): Promise<void> {
  const position = wholePosition(site);
  const defaults = defaultMargins(nowMs - position.earliestMs);
  let { revisionMargin: revision = defaults.revision, sequenceMargin: sequence = defaults.sequence } = given;
  for (const { margins } of site.record.epochs.filter(({ epoch }) => epoch > position.epoch)) {
    revision += margins?.revision ?? 0;
    sequence += margins?.sequence ?? 0;
  }
  const { clusterId } = site.record;
  const epoch = { clusterId, sinceMs: nowMs, manifest: position.manifest.name, margins: { revision, sequence } };
  const epochs = withEpoch(site.record, location === site.record.location ? epoch : { ...epoch, location });
  await site.update({
    role: "Promoting",
    epochs,
    location,
    isUnannounced: true,
    promotedRevision: (await prepare(site, await restartedLocks(site))) + revision,
  });
}

/**
 * Mirrored policies are divided by the primary's regions, and each of this cluster's needs its own. `untilMs`: the
 * primary may have served until then, with changes that the position lacks unless `isComplete`. Later writes are dated
 * after it.
 */
async function fitPolicies(site: LocalSite, untilMs: number, isComplete = false): Promise<void> {
  const { client, calls, call } = site;
  const { prefix } = ROW_KINDS.policies;
  const rows = await calls.allRows(prefix, ALL_KEYS, call);
  const parts = rows.flatMap((row) => (row.kind === "put" ? PolicyParts.decode(row.value).parts : []));
  const fromMs = Math.floor(isComplete ? untilMs : wholePosition(site).earliestMs);
  const gap = { fromMs, untilMs: Math.ceil(untilMs) };
  await policyCallsOf(client).restore(parts, gap, call);
}

export async function finishPromotion(site: LocalSite, env: PromotionEnvironment): Promise<void> {
  const nowMs = env.clock.wallMs();
  const { client, call, record } = site;
  const { sequenceFloor, timestampMs, epoch, manifest, withdrawn } = wholePosition(site);
  const { handover, sinceMs, margins = { revision: 0, sequence: 0 } } = currentEpoch(record);
  await site.setMode(FenceMode.FENCE_CLOSED);
  await fitPolicies(site, sinceMs, handover !== undefined);
  await withdrawAccess(site, withdrawn, env);
  await client.raiseCounters({
    ...call,
    repeatsBefore: repeatsBefore(entryNamed(manifest.name).timeMs, nowMs),
    revision: record.promotedRevision,
    sequenceFloor: saturatingSum(sequenceFloor, margins.sequence),
    sequenceMargin: margins.sequence,
    keyspaceMargin: margins.revision,
  });
  // Each epoch since the position may have begun with a margin of its own.
  const marginMs = TIMESTAMP_MARGIN_MS * (currentEpoch(record).epoch - epoch);
  await client.admin.raiseTimestamps(
    handover?.timestampsEndMs ?? Math.ceil(Math.max(sinceMs, timestampMs)) + marginMs,
    call,
  );
  await site.confirmPrimary();
  await site.update({ role: "Primary", position: undefined, promotedRevision: undefined, divergedPoint: undefined });
}

/** A drill begins no epoch. Its position only says where its data came from. */
export async function beginDrill(site: LocalSite): Promise<void> {
  await site.update({ role: "Drill", promotedRevision: await prepare(site, await restartedLocks(site)) });
}

/** Keyspaces are compacted as in a failover. Native counters get no margin, because that would outlast the drill. */
export async function openForDrill(site: LocalSite, env: PromotionEnvironment): Promise<void> {
  const { client, call, record } = site;
  if (record.promotedRevision !== undefined) {
    const { sequenceFloor, timestampMs, withdrawn } = wholePosition(site);
    await site.setMode(FenceMode.FENCE_CLOSED);
    await fitPolicies(site, env.clock.wallMs());
    await withdrawAccess(site, withdrawn, env);
    const keyspaceMargin = defaultMargins(0).revision;
    await client.raiseCounters({ ...call, revision: record.promotedRevision, sequenceFloor, keyspaceMargin });
    await client.admin.raiseTimestamps(timestampMs + TIMESTAMP_MARGIN_MS, call);
    await site.update({ promotedRevision: undefined });
  }
  await site.confirmPrimary();
  await site.setMode(FenceMode.FENCE_OPEN);
}
