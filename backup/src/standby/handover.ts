/**
 * The primary's part of a switchover. Until its last step the cluster is still the primary by its record, so a failure
 * or a crash only opens the fences again.
 */
import { RowBlockWriter, sleep } from "@rhea/common";
import { FenceMode, ROW_KINDS } from "@rhea/proto";
import type { AgentOptions, BackupAgent } from "../agent/agent.js";
import { within } from "../agent/cancellation.js";
import { entryNamed, isAtOrAfter, type ManifestEntry } from "../repository/names.js";
import {
  bestInformed,
  currentEpoch,
  putSiteObject,
  withEpoch,
  type SiteReader,
  type SiteRecord,
} from "../repository/sites.js";
import { ALL_KEYS } from "../restore/materialize.js";
import { positionAt } from "./follower.js";
import { refusal, type LocalSite } from "./local-site.js";

/** The primary serves again if the switchover has not finished by then. */
export const HANDOVER_LIMIT_MS = 20_000;
/** How often the sites look at each other while both ask for a switchover. */
export const HANDOVER_POLL_MS = 500;
/** A standby that is further behind may be gone, or would make writes wait. */
const MAX_LAG_MS = 10_000;

interface Dependencies extends Pick<AgentOptions, "repository" | "env" | "signal"> {
  readonly site: LocalSite;
  readonly archiver: BackupAgent;
  readonly reader: SiteReader;
  /** Ends the waits before the commit point. */
  readonly stopping: AbortSignal;
}

export function isCaughtUp({ position }: SiteRecord, newest: ManifestEntry): boolean {
  const applied = position && entryNamed(position.manifest.name);
  return applied?.segment === newest.segment && newest.timeMs - applied.timeMs <= MAX_LAG_MS;
}

export const asksForPromotion = ({ role, wantsPrimary }: SiteRecord): boolean => role === "Standby" && wantsPrimary;

/**
 * Lists the locks, with leases that count from now, and the expired keys that await the sweep. The standby's copies of
 * both last longer by its lag, so those keys would return.
 */
async function archiveLocks({ site, repository }: Dependencies): Promise<string> {
  const { record, generation } = site;
  const block = new RowBlockWriter();
  const kinds = await Promise.all([
    site.calls.allRows(ROW_KINDS.values.prefix, ALL_KEYS, { ...site.call, expiredOnly: true }),
    site.calls.allRows(ROW_KINDS.locks.prefix, ALL_KEYS, site.call),
  ]);
  for (const row of kinds.flat()) block.add(row);
  return putSiteObject(repository, { ...record, generation }, "locks", block.finish());
}

/** On success, the cluster is a standby, and its record has yet to be published. */
export async function handOver(dependencies: Dependencies, successorId: number): Promise<void> {
  const { site, archiver, reader, env, signal } = dependencies;
  const endMs = env.clock.monotonicMs() + HANDOVER_LIMIT_MS;
  const late = (what: string) => refusal("DEADLINE_EXCEEDED", `${what} within ${HANDOVER_LIMIT_MS / 1000} s`);
  const inTime = <T>(work: Promise<T>, what: string): Promise<T> =>
    within(env.scheduler, endMs - env.clock.monotonicMs(), work, () => late(what), dependencies.stopping);

  await site.setMode(FenceMode.FENCE_CLOSED);
  const [final, locks] = await inTime(
    Promise.all([archiver.archiveNow(), archiveLocks(dependencies)]),
    "the final point was not archived",
  );
  // A new base or a restart of the stores may have begun a segment that the standby does not know.
  const { head } = archiver;
  if (head !== undefined && entryNamed(head.manifest).segment === final.entry.segment && (await site.recordHead(head)))
    await inTime(site.publish(dependencies.repository), "the final point was not announced");
  for (;;) {
    const unconfirmed = `standby ${successorId} did not confirm the final point`;
    const sites = await inTime(reader.read(), unconfirmed);
    const successor = sites.find(({ clusterId }) => clusterId === successorId);
    // The caller finds the new epoch too, and leaves the fences closed.
    if (bestInformed(site.record, sites) !== site.record) return;
    if (successor === undefined || !asksForPromotion(successor))
      throw refusal("CANCELLED", `standby ${successorId} no longer asks to be the primary`);
    if (successor.position !== undefined && isAtOrAfter(successor.position.manifest.name, final.entry.name)) break;
    if (env.clock.monotonicMs() >= endMs) throw late(unconfirmed);
    await sleep(env.scheduler, HANDOVER_POLL_MS / 2, signal);
  }
  await site.setMode(FenceMode.FENCE_MIRROR);
  const handover = { timestampsEndMs: await site.calls.closeGate(site.generation, site.call), locks };
  await site.update({
    role: "Standby",
    head: undefined,
    position: positionAt(final, currentEpoch(site.record).epoch),
    epochs: withEpoch(site.record, {
      clusterId: successorId,
      sinceMs: final.timeMs,
      manifest: final.entry.name,
      handover,
    }),
  });
}
