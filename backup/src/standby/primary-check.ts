/** Decides whether the stores of a cluster with a standby may open after their start (docs/internals/standby.md). */
import { sleep } from "@rhea/common";
import { PrimaryCheck, type ClusterInfoResponse } from "@rhea/proto";
import { SiteReader, bestInformed, currentEpoch, putSiteObject, siteOf, type SiteRecord } from "../repository/sites.js";
import type { LocalSite } from "./local-site.js";
import { fromLocation, type RoleOptions } from "./role-options.js";
import { MAX_POLL_MS, NOTICE_MS } from "./roles.js";

/** What one read of the location has found. */
interface Found {
  readonly sites: readonly SiteRecord[];
  readonly unreadable: ReadonlyMap<number, unknown>;
}

/** Undefined if the location has, or may have, a later epoch. */
function outcomeOf(
  { clusterId, primaryCheck }: ClusterInfoResponse,
  stored: SiteRecord | undefined,
  { sites, unreadable }: Found,
): PrimaryCheck | undefined {
  const own = stored ?? siteOf(sites, clusterId) ?? sites.find(({ groupId }) => groupId === clusterId);
  if ([...unreadable.keys()].some((id) => id !== clusterId)) return undefined;
  if (own !== undefined && currentEpoch(bestInformed(own, sites)).clusterId !== clusterId) return undefined;
  if (sites.some((each) => each.groupId === own?.groupId && each.clusterId !== clusterId))
    return PrimaryCheck.CHECK_PASSED;
  // The standby's record was there when the stores last ran, so this may be the wrong location, or an unmounted one.
  return primaryCheck === PrimaryCheck.CHECK_PENDING ? undefined : PrimaryCheck.CHECK_NOT_NEEDED;
}

export class PrimaryChecker {
  readonly #options: RoleOptions;
  #hasProbeFailed = false;

  constructor(options: RoleOptions) {
    this.#options = options;
  }

  /** Opens stores that have started closed, and tells them whether to start closed again. */
  async check(site: LocalSite, earlier: Found): Promise<void> {
    const info = await site.client.admin.clusterInfo(site.call);
    const outcome = outcomeOf(info, site.stored, earlier);
    if (outcome === undefined || outcome === info.primaryCheck) return;
    if (info.primaryCheck === PrimaryCheck.CHECK_PENDING) await this.#probe(info.clusterId);
    // Only a read from after the stores' start counts, and only for as long as a failover waits for the primary.
    const reader = new SiteReader(this.#options.repository);
    const sites = await fromLocation(this.#options, reader.read());
    if (outcomeOf(info, site.stored, { sites, unreadable: reader.unreadable }) !== outcome) return;
    await site.calls.confirmPrimary(outcome === PrimaryCheck.CHECK_PASSED, { ...site.call, timeoutMs: MAX_POLL_MS });
  }

  /** A location that is full or read-only cannot show a failover. Once it takes writes again, the standby gets time. */
  async #probe(clusterId: number): Promise<void> {
    const { env, repository, signal } = this.#options;
    const hadFailed = this.#hasProbeFailed;
    this.#hasProbeFailed = true;
    const name = { clusterId, generation: Math.floor(env.clock.wallMs()) };
    await fromLocation(this.#options, putSiteObject(repository, name, "probe", Buffer.from("probe")));
    if (hadFailed) await sleep(env.scheduler, NOTICE_MS, signal);
    this.#hasProbeFailed = false;
  }
}
