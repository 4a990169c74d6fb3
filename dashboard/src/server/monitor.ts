/** The server's cached view of the cluster, from which the API routes build their responses. */
import type { Admin, ClusterInfoResponse, Operation, User, UserUsage } from "@rhea/client";
import { RheaError } from "@rhea/common";
import { isLive } from "@rhea/proto";
import type { OperatorEvent, OperatorReport, OperatorStatus, RecentEvents, Sample, Status, StoreRow } from "../api.js";
import { sumRates } from "../cluster/rates.js";
import { summarizeRegions, type RegionSummary } from "../cluster/regions.js";
import { scanCluster } from "../cluster/scan.js";
import { applyLiveness, scanStores, type StoreScan } from "../cluster/stores.js";
import { Cached, waitBriefly } from "./cached.js";
import { HeatHistory } from "./heat-history.js";
import type { DashboardOptions } from "./options.js";
import { Scraper } from "./scraper.js";
import type { StoreMetrics } from "./store-metrics.js";
import { storeRow } from "./stores.js";

/** Minimum polling intervals. */
const INTERVAL_MS = {
  stores: 900,
  operations: 1_900,
  regions: 1_900,
  info: 4_000,
  operator: 1_900,
  metrics: 5_000,
  events: 3_000,
  usage: 4_000,
};
/**
 * Region scans and scrapes cost the cluster CPU time in proportion to its regions, so their intervals grow by as much.
 */
const MS_PER_REGION = { regions: 3, metrics: 6 };
const PD_CALL = { timeoutMs: 3_000 };
const MAX_OPERATIONS = 50;
const HISTORY_MS = 600_000;

/** The last known state of the cluster, for administrators. */
export interface Snapshot {
  readonly info: ClusterInfoResponse;
  /** PD has just started, so the health of regions and of some stores is unknown. */
  readonly awaitsStores: boolean;
  readonly stores: readonly StoreRow[];
  readonly regions: readonly RegionSummary[];
  readonly operations: readonly Operation[];
  readonly operator: OperatorReport;
}

/** Samples further apart than this have a gap between them: no page was visible, or the source was unreachable. */
const maxGapMs = (intervalMs: number): number => 2 * intervalMs + 10_000;

function append(series: readonly Sample[], values: Omit<Sample, "atMs">, intervalMs: number): Sample[] {
  const atMs = Date.now();
  const recent = series.filter((sample) => sample.atMs > atMs - HISTORY_MS && sample.atMs < atMs);
  const lastMs = recent.at(-1)?.atMs ?? atMs;
  const gap = atMs - lastMs > maxGapMs(intervalMs) ? [{ atMs: lastMs + 1, reads: null, writes: null }] : [];
  return [...recent, ...gap, { atMs, ...values }];
}

/** PD denies these calls to no valid certificate. After a refused handshake, the call times out with that cause. */
function refusalIn(error: unknown): string | undefined {
  if (!(error instanceof RheaError)) return undefined;
  const isRefused = error.code === "PERMISSION_DENIED" || error.details.isCertificateRefused === true;
  return isRefused ? error.message : refusalIn(error.cause);
}

/** Polls PD, the stores' metrics and the operator on behalf of all open pages, and retains a short history. */
export class Monitor {
  role: Status["role"];
  throughput: readonly Sample[] = [];
  latency: readonly Sample[] = [];
  readonly heat = new HeatHistory();
  readonly info: Cached<ClusterInfoResponse> = new Cached(async () => (await this.#admin()).clusterInfo(PD_CALL));
  readonly stores: Cached<StoreScan> = new Cached(async () => scanStores(await this.#admin(), PD_CALL));
  readonly usage: Cached<UserUsage[]> = new Cached(async () => (await this.#admin()).userUsage(PD_CALL));
  readonly regions = new Cached(() => this.#loadRegions());
  readonly metrics = new Cached(() => this.#loadMetrics());
  readonly scraper: Scraper;
  readonly #operations = new Cached(() => this.#loadOperations());
  readonly #operator: Cached<OperatorStatus> | undefined;
  readonly #events: Cached<readonly OperatorEvent[]> | undefined;
  readonly #admin: () => Promise<Admin>;

  constructor(admin: () => Promise<Admin>, { operatorStatus, operatorEvents, dial }: DashboardOptions) {
    this.#admin = admin;
    this.#operator = operatorStatus && new Cached(operatorStatus);
    this.#events = operatorEvents && new Cached(operatorEvents);
    this.scraper = new Scraper(dial);
  }

  /** Reloads whatever is due. Every request for cluster state calls it first. */
  refresh(): Promise<void> {
    return waitBriefly([
      this.stores.refresh(INTERVAL_MS.stores),
      this.#operator?.refresh(INTERVAL_MS.operator) ?? Promise.resolve(),
      this.#refreshInfoAndUsage(),
      this.#refreshAdminState(),
    ]);
  }

  /** Undefined before PD has responded, and for anyone but an administrator. */
  snapshot(): Snapshot | undefined {
    const { info, regions, operator } = this;
    if (!info.value || !regions.value || !this.stores.value) return undefined;
    const awaitsStores = this.stores.value.awaitsStores || regions.value.awaitsStores;
    const stores = this.stores.value.stores
      .map((store) => storeRow(store, awaitsStores))
      .sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
    const operations = this.#operations.value ?? [];
    const live = applyLiveness(regions.value.list, { ...this.stores.value, awaitsStores });
    return { info: info.value, awaitsStores, stores, regions: live, operations, operator };
  }

  /** Reloads in the background. Only the views that show events pay for listing them. */
  recentEvents(limit: number): RecentEvents {
    void this.#events?.refresh(INTERVAL_MS.events);
    return { events: this.#events?.value?.slice(-limit).reverse() ?? [], eventsError: this.#events?.error?.message };
  }

  /** PD shows a user only itself. */
  get users(): readonly User[] {
    const { config, user } = this.info.value ?? {};
    return config?.users?.list ?? (user ? [user] : []);
  }

  /** Why the certificate gives no access. PD still responds to that of a deleted user, unless it is also revoked. */
  get refusal(): string | undefined {
    const { info, stores, role } = this;
    const isNoUser = role === "user" && info.isFresh && info.value?.user === null;
    const deleted = isNoUser ? "its user does not exist in this cluster, or has been deleted" : undefined;
    return refusalIn(stores.error) ?? refusalIn(info.error) ?? deleted;
  }

  get operator(): OperatorReport {
    if (this.#operator === undefined)
      return { reason: "Only the dashboards of kubectl rhea, rhea and npm start can read the operator's status." };
    const { value, isFresh, error } = this.#operator;
    if (value !== undefined && isFresh) return { status: value };
    return { reason: `The operator's status is unavailable: ${error?.message ?? "no response yet"}.` };
  }

  async #refreshInfoAndUsage(): Promise<void> {
    await this.info.refresh(INTERVAL_MS.info);
    if (this.users.length > 0) await this.usage.refresh(INTERVAL_MS.usage);
  }

  async #refreshAdminState(): Promise<void> {
    // PD logs and counts every denied call, so a user is probed only once.
    if (this.role !== "user") await this.#operations.refresh(INTERVAL_MS.operations);
    if (this.role !== "admin") return;
    const isOutdated = this.regions.value?.awaitsStores === true && this.stores.value?.awaitsStores === false;
    await this.regions.refresh(isOutdated ? INTERVAL_MS.stores : this.#intervalMs("regions"));
    void this.metrics.refresh(this.scraper.isBaseline ? INTERVAL_MS.metrics : this.#intervalMs("metrics"));
  }

  #intervalMs(source: keyof typeof MS_PER_REGION): number {
    return Math.max(INTERVAL_MS[source], MS_PER_REGION[source] * (this.regions.value?.list.length ?? 0));
  }

  /** Only administrators may list operations, so the response also reveals the caller's role. */
  async #loadOperations(): Promise<Operation[]> {
    try {
      const operations = await (
        await this.#admin()
      ).operations({ ...PD_CALL, includeFinished: true, limit: MAX_OPERATIONS });
      this.role = "admin";
      return operations;
    } catch (thrown) {
      // An administrator is denied too while its certificate is revoked, but then every call fails.
      if (RheaError.from(thrown).code === "PERMISSION_DENIED" && this.role === undefined) {
        await this.info.refresh(INTERVAL_MS.info);
        if (this.info.isFresh) this.role = "user";
      }
      throw thrown;
    }
  }

  async #loadRegions(): Promise<{ list: RegionSummary[]; awaitsStores: boolean }> {
    const scan = await scanCluster(await this.#admin());
    const regions = summarizeRegions(scan);
    // PD has no traffic of the stores that it awaits, which is not the same as none.
    if (!scan.awaitsStores) this.#recordTraffic(regions);
    return { list: regions, awaitsStores: scan.awaitsStores };
  }

  #recordTraffic(regions: readonly RegionSummary[]): void {
    const { keysRead, keysWritten } = sumRates(regions.map(({ perSecond }) => perSecond));
    const intervalMs = this.#intervalMs("regions");
    this.throughput = append(this.throughput, { reads: keysRead, writes: keysWritten }, intervalMs);
    this.heat.record(regions, Date.now(), maxGapMs(intervalMs));
  }

  async #loadMetrics(): Promise<StoreMetrics> {
    const stores = (this.stores.value?.stores ?? []).filter(isLive).flatMap(({ store }) => store ?? []);
    const intervalMs = this.#intervalMs("metrics");
    const metrics = await this.scraper.scrape(await this.#admin(), stores, maxGapMs(intervalMs));
    this.latency = append(this.latency, metrics.p99Ms, intervalMs);
    return metrics;
  }
}
