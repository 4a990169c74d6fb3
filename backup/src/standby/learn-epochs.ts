/** The first part of each step: finding out which epoch is in force. */
import { RheaError } from "@rhea/common";
import { bestInformed, currentEpoch, type SiteReader, type SiteRecord } from "../repository/sites.js";
import type { Archiver } from "./archiver.js";
import { bringsForeignEpoch, isCopiedIn } from "./foreign-epochs.js";
import { refusal, type LocalSite } from "./local-site.js";
import { fromLocation, readable, type RoleOptions, type Sites } from "./role-options.js";

/** What a cluster drops when it is fenced. */
export const NOT_LEADING = { head: undefined, position: undefined, isUnannounced: undefined } as const;

interface Member {
  readonly site: LocalSite;
  readonly archiver: Archiver;
  readonly reader: SiteReader;
  readonly options: RoleOptions;
}

/** Brings the record up to date with the location's epochs and the agent's flags. A replaced primary is fenced. */
export async function learnEpochs(member: Member, read: Sites): Promise<void> {
  const { site, options } = member;
  const { repository, isStandby, isDrill } = options;
  const { location } = repository.store;
  const isPrimary = site.record.role === "Primary";
  // A drill that is asked of the wrong cluster must not make it hand over.
  const wantsPrimary = isStandby !== true || (isPrimary && isDrill === true && !(await isForeign(member, read, false)));
  if (await isForeign(member, read, wantsPrimary)) return withdrawEpoch(member, readable(read), wantsPrimary);
  const all = read instanceof RheaError ? [] : read;
  const sites = all.filter((each) => !(isPrimary && wantsPrimary && isCopiedIn(each, all, location)));
  const { record } = site;
  if (sites.length > 0 && record.location !== location && (isPrimary || record.location === undefined))
    await site.update({ location, isUnannounced: undefined });
  const { epochs } = bestInformed(record, sites);
  if (epochs !== record.epochs && (record.role === "Primary" || record.role === "Promoting"))
    await site.update({ epochs, wantsPrimary, role: "Fenced", ...NOT_LEADING });
  else if (epochs !== record.epochs || wantsPrimary !== record.wantsPrimary)
    await site.update({ epochs, wantsPrimary });
}

async function isForeign({ site, reader, options }: Member, sites: Sites, wantsPrimary: boolean): Promise<boolean> {
  const { record } = site;
  if (sites instanceof RheaError || record.role === "Drill") return false;
  if (record.role === "Primary" && options.failoverFromEpoch === currentEpoch(record).epoch) return false;
  // With a wrong key, the cluster's own record there may have the epoch.
  if (reader.unreadable.has(record.clusterId)) return false;
  return fromLocation(options, bringsForeignEpoch(options.repository, { ...record, wantsPrimary }, sites));
}

/** Takes back this cluster's own failover if it is told to be a standby. Otherwise it leaves the location alone. */
async function withdrawEpoch(
  { site, archiver, options }: Member,
  sites: readonly SiteRecord[],
  wantsPrimary: boolean,
): Promise<void> {
  const { record } = site;
  const { epoch, clusterId, margins } = currentEpoch(record);
  const isOwnFailover = clusterId === record.clusterId && margins !== undefined;
  if (isOwnFailover && !wantsPrimary) {
    const { epochs } = bestInformed({ ...record, epochs: record.epochs.slice(0, 1) }, sites);
    const { location } = options.repository.store;
    return site.update({ epochs, wantsPrimary, location, role: "Fenced", ...NOT_LEADING });
  }
  archiver.stop();
  const advice = [
    "change --to back",
    isOwnFailover && "turn on --standby to replace this cluster's data",
    record.role === "Primary"
      ? `set --failover-from-epoch=${epoch} to fence the primary there`
      : "use a new, empty cluster",
  ];
  const problem = `epoch ${epoch} began in another location, and this one has another primary`;
  throw refusal("INVALID_CONFIG", `${problem}: ${advice.filter(Boolean).join(", or ")}`);
}
