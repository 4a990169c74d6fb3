import {
  KEYSPACE_SETTINGS,
  KeyspaceState,
  STANDBY_GATE,
  awaitsPrimaryCheck,
  type Admin,
  type KeyspaceInfo,
  type StoreInfo,
} from "@rhea/client";
import { isLive } from "@rhea/proto";
import type { KeyspaceRow, Keyspaces, TenantUsage } from "../../api.js";
import type { RegionSummary } from "../../cluster/regions.js";
import { NEAR_QUOTA_RATIO } from "../../quota.js";
import { Cached, waitBriefly } from "../cached.js";
import type { CommandBuilder } from "../commands.js";
import type { Monitor, Snapshot } from "../monitor.js";
import { choiceParam, paginate } from "../query.js";

const PAGE_SIZE = 20;
/**
 * Describing a keyspace is a call to its leader, so only the visible rows are described, at about this interval per
 * row.
 */
const DESCRIBE_MS = { perRow: 1_500, min: 5_000, outdated: 1_000 };
/** Shorter queueing is normal on a busy store. */
const THROTTLED_DELAY_MS = 100;

interface Candidate {
  readonly name: string;
  readonly region: RegionSummary;
  readonly usage: TenantUsage | undefined;
  readonly indexBytes: number;
}

/** The regions of the keyspaces that are over quota, according to the stores' heartbeats. */
export function fullRegions(stores: readonly StoreInfo[]): Set<number> {
  const reports = stores.filter(isLive).flatMap(({ stats }) => stats?.keyspaces ?? []);
  return new Set(reports.filter(({ isOutOfSpace }) => isOutOfSpace).map(({ regionId }) => regionId));
}

const isThrottled = ({ usage }: Candidate): boolean =>
  usage !== undefined && (usage.rejectedPerSecond > 0 || usage.queueDelayMs >= THROTTLED_DELAY_MS);

/**
 * Rows are sorted by descending score, then by name. The first entry is the default. The tabs in
 * web/views/keyspaces.tsx must have the same names, and the same one first.
 */
const SCORES: Record<string, (keyspace: Candidate) => number> = {
  name: () => 0,
  size: ({ region }) => region.bytes,
  memory: ({ usage, indexBytes }) => indexBytes + (usage?.memoryBytes ?? 0),
  cpu: ({ usage }) => usage?.cpuCores ?? 0,
  throttled: (keyspace) => Number(isThrottled(keyspace)),
};

const quotaOf = (info: KeyspaceInfo | undefined): number =>
  info?.settings?.quotaBytes ?? KEYSPACE_SETTINGS.quotaBytes.default;
const isNearQuota = (info: KeyspaceInfo): boolean => info.bytes >= NEAR_QUOTA_RATIO * quotaOf(info);

function stateOf(keyspace: Candidate, { value, error, isFresh }: Cached<KeyspaceInfo | undefined>): string {
  if (keyspace.region.health === "no quorum") return "no quorum";
  if (!isFresh) return error === undefined ? "unknown" : "unreachable";
  if (value === undefined || value.state === KeyspaceState.KEYSPACE_DELETING) return "deleted";
  if (value.state === KeyspaceState.KEYSPACE_LOADING) return "loading";
  if (keyspace.region.health === "disk full") return "disk full";
  if (value.isOutOfSpace) return "over quota";
  if (isThrottled(keyspace)) return "throttled";
  return isNearQuota(value) ? "near quota" : "serving";
}

/** Lists etcd keyspaces with their use of quota, memory and CPU. */
export class KeyspacesView {
  readonly #descriptions = new Map<string, Cached<KeyspaceInfo | undefined>>();
  readonly #admin: () => Promise<Admin>;
  readonly #command: CommandBuilder;

  constructor(admin: () => Promise<Admin>, command: CommandBuilder) {
    this.#admin = admin;
    this.#command = command;
  }

  async render({ regions, info }: Snapshot, monitor: Monitor, query: URLSearchParams): Promise<Keyspaces> {
    const score = choiceParam(query, "sort", SCORES);
    const indexes = new Map<number, number>();
    for (const { regionId, indexBytes } of (monitor.stores.value?.stores ?? []).flatMap(
      ({ stats }) => stats?.keyspaces ?? [],
    ))
      indexes.set(regionId, (indexes.get(regionId) ?? 0) + indexBytes);
    const all = regions.flatMap((region) => {
      const name = region.keyspace;
      if (name === undefined) return [];
      return {
        name,
        region,
        usage: monitor.metrics.value?.keyspaces.get(name),
        indexBytes: indexes.get(region.regionId) ?? 0,
      };
    });
    const names = new Set(all.map(({ name }) => name));
    for (const name of this.#descriptions.keys()) if (!names.has(name)) this.#descriptions.delete(name);

    const matching = all
      .filter(({ name }) => name.includes(query.get("name") ?? ""))
      .sort((a, b) => score(b) - score(a));
    const page = paginate(matching, query, PAGE_SIZE);
    const intervalMs = Math.max(DESCRIBE_MS.min, DESCRIBE_MS.perRow * page.rows.length);
    // A standby does not load its keyspaces.
    const isStandby = info.restore?.backup === STANDBY_GATE && !awaitsPrimaryCheck(info);
    const full = fullRegions(monitor.stores.value?.stores ?? []);
    const refresh = ({ name, region }: Candidate) => {
      const description = this.#description(name);
      const isOutdated = description.value?.isOutOfSpace === !full.has(region.regionId);
      return description.refresh(isOutdated ? DESCRIBE_MS.outdated : intervalMs);
    };
    if (!isStandby) await waitBriefly(page.rows.map(refresh));
    return {
      ...page,
      rows: page.rows.map((keyspace) => this.#row(keyspace, isStandby)),
      metricsError: monitor.scraper.error,
      create: this.#command("Create a keyspace", "keyspace", "create", "my-app"),
    };
  }

  #description(name: string): Cached<KeyspaceInfo | undefined> {
    const cached =
      this.#descriptions.get(name) ?? new Cached(async () => (await this.#admin()).keyspaces.describe(name));
    this.#descriptions.set(name, cached);
    return cached;
  }

  #row(keyspace: Candidate, isStandby: boolean): KeyspaceRow {
    const { name, region, usage, indexBytes } = keyspace;
    const description = this.#description(name);
    const info = description.value;
    const quotaBytes = quotaOf(info);
    const raised = Math.min(2 * quotaBytes, KEYSPACE_SETTINGS.quotaBytes.max);
    // The operator would revert a change to a keyspace that it owns.
    const shouldRaise = info?.owner === "" && isNearQuota(info) && raised > quotaBytes;
    return {
      name,
      regionId: region.regionId,
      state: isStandby && region.health === "healthy" ? "standby" : stateOf(keyspace, description),
      usage,
      indexBytes,
      reads: region.perSecond.keysRead,
      writes: region.perSecond.keysWritten,
      detail: info && {
        keys: info.keys,
        bytes: info.bytes,
        quotaBytes,
        weight: info.settings?.weight ?? 1,
        owner: info.owner,
      },
      command: shouldRaise
        ? this.#command(
            `Raise the quota of ${name}`,
            "keyspace",
            "set",
            name,
            "--quota",
            `${Math.ceil(raised / 2 ** 20)}Mi`,
          )
        : undefined,
    };
  }
}
