/**
 * Adds up what the regions' leaders report of users' prefixes, and tells the stores who is over its quota
 * (docs/internals/usage.md). Nothing here is persisted: a new leader learns it from the first heartbeats.
 */
import { prefixRange, toLatin1 } from "@rhea/common";
import {
  SAMPLED_PREFIX_BYTES,
  isOverQuota,
  measuredPrefixes,
  ownPrefixes,
  type Extent,
  type PrefixUsage,
  type QuotaStateInit,
  type RegionUsage,
  type User,
  type UserUsage,
} from "@rhea/proto";
import type { Cluster, RegionView } from "../cluster/index.js";
import type { SessionTable } from "./sessions.js";

/** The parts of the coordinator that it uses. */
interface Dependencies {
  readonly cluster: Cluster;
  readonly sessions: SessionTable;
}

interface Total extends Extent {
  /** A part of the prefix has no report, or only a lower bound. */
  readonly isPartial: boolean;
}

export class UsageTracker {
  readonly #pd: Dependencies;
  /** The region map updates a region in place, so an entry goes with its region, and is valid for one version. */
  readonly #reports = new WeakMap<RegionView, { version: number; parts: ReadonlyMap<string, PrefixUsage> }>();
  #totals = new Map<string, Total>();
  /** The users that {@link UsageTracker.#usage} is of; undefined after a report. */
  #summedFor: readonly User[] | undefined;
  #usage: readonly UserUsage[] = [];
  #sent: QuotaStateInit | undefined;

  constructor(pd: Dependencies) {
    this.#pd = pd;
  }

  /** Ignores what does not come from the region's present leader and range. */
  record(storeId: number, { regionId, version, prefixes }: RegionUsage): void {
    const region = this.#pd.cluster.regions.get(regionId);
    if (region?.leaderStoreId !== storeId || region.version !== version) return;
    this.#reports.set(region, { version, parts: new Map(prefixes.map((one) => [one.prefix, one])) });
    this.#summedFor = undefined;
  }

  /** Of every user, by name. */
  usage(): readonly UserUsage[] {
    const { users } = this.#pd.cluster.settings;
    if (this.#summedFor === users) return this.#usage;
    this.#summedFor = users;
    this.#totals = new Map(measuredPrefixes(users).map((prefix) => [prefix, this.#totalOf(prefix)]));
    this.#usage = users.map((user) => this.#usageOf(user)).sort((a, b) => (a.name < b.name ? -1 : 1));
    return this.#usage;
  }

  /** Sends the stores what has changed. */
  tick(): void {
    if (this.#sent !== undefined && this.#summedFor === this.#pd.cluster.settings.users) return;
    const usage = this.usage();
    const state = {
      overQuota: usage.filter((one) => one.isOverQuota),
      undecided: usage.filter((one) => one.isPartial && !one.isOverQuota).map(({ name }) => name),
      largePrefixes: [...this.#totals].flatMap(([prefix, { bytes }]) => (bytes >= SAMPLED_PREFIX_BYTES ? prefix : [])),
    };
    if (JSON.stringify(state) !== JSON.stringify(this.#sent)) this.#pd.sessions.broadcastQuotas(state);
    this.#sent = state;
  }

  /** For a store that has just connected. */
  sendTo(storeId: number): void {
    if (this.#sent !== undefined) this.#pd.sessions.sendQuotas(storeId, this.#sent);
  }

  #totalOf(prefix: string): Total {
    const { start, end } = prefixRange(toLatin1(Buffer.from(prefix)));
    const total = { keys: 0, bytes: 0, isPartial: false };
    let coveredTo: string | undefined = start;
    for (const region of this.#pd.cluster.regions.scan(start, end, Infinity)) {
      const report = this.#reports.get(region);
      const part = report?.version === region.version ? report.parts.get(prefix) : undefined;
      total.isPartial ||= part === undefined || part.isLowerBound || region.startKey > (coveredTo ?? "");
      total.keys += part?.keys ?? 0;
      total.bytes += part?.bytes ?? 0;
      coveredTo = region.endKey === "" ? undefined : region.endKey;
    }
    total.isPartial ||= coveredTo !== undefined && (end === "" || coveredTo < end);
    // A split or a new leader must not make the usage fall for a moment.
    const before = this.#totals.get(prefix);
    return total.isPartial && before !== undefined && before.bytes > total.bytes
      ? { ...before, isPartial: true }
      : total;
  }

  #usageOf(user: User): UserUsage {
    const own = ownPrefixes(user).flatMap((prefix) => this.#totals.get(prefix) ?? []);
    const shared = user.sharedQuota === null ? undefined : this.#totals.get(user.sharedQuota.prefix);
    const stored = { bytes: own.reduce((sum, { bytes }) => sum + bytes, 0), sharedBytes: shared?.bytes ?? 0 };
    return {
      name: user.name,
      keys: own.reduce((sum, { keys }) => sum + keys, 0),
      ...stored,
      quotaBytes: user.quotaBytes ?? 0,
      sharedPrefix: user.sharedQuota?.prefix ?? "",
      sharedQuotaBytes: user.sharedQuota?.bytes ?? 0,
      isOverQuota: isOverQuota(user, stored),
      isPartial: own.some(({ isPartial }) => isPartial) || shared?.isPartial === true,
    };
  }
}
