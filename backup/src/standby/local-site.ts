/**
 * The agent's own cluster: its record, its regions' fences and PD's gate.
 *
 * Every change of the record is a compare-and-set that raises the generation, and regions refuse commands of a lower
 * generation than they have seen. So no late command can undo a later step. Each change also names the newest agent.
 */
import type { CallOptions, RheaClient } from "@rhea/client";
import { RheaError, type Clock, type ErrorCode } from "@rhea/common";
import {
  DRILL_MARK,
  FenceMode,
  PrimaryCheck,
  STANDBY_GATE,
  standbyCallsOf,
  type ClusterInfoResponse,
  type StandbyCalls,
} from "@rhea/proto";
import { entryNamed } from "../repository/names.js";
import type { Repository } from "../repository/restore-point.js";
import { decodeSite, encodeSite, putSiteObject, type ArchiveHead, type SiteRecord } from "../repository/sites.js";
import { ALL_KEYS } from "../restore/materialize.js";
import type { AgentClaim } from "./agent-claim.js";

const FIRST_REGION = { start: "", end: "\0" };

/** An error whose message is also shown in the status, so it must name no key, keyspace or bucket. */
export function refusal(code: ErrorCode, summary: string): RheaError {
  return new RheaError(code, summary, { details: { summary } });
}

/** What keeps clients out: a fence or a standby's gate, stores that await the primary check, or a restore. */
export type Closure = "fence" | "check" | "restore" | "unknown";

export const isBeingRestored = ({ restore }: ClusterInfoResponse): boolean =>
  restore !== null && !["", STANDBY_GATE].includes(restore.backup);

export class LocalSite {
  readonly client: RheaClient;
  readonly calls: StandbyCalls;
  readonly call: CallOptions;
  generation = 0;
  /** The mode that this process has given to all regions, unless another process has acted since. */
  mode: FenceMode | undefined;
  /** Undefined for a cluster that has never had or been a standby. */
  stored: SiteRecord | undefined;
  /** As of the last `observe` or `setMode`. */
  closure: Closure | undefined = "unknown";
  readonly #clock: Clock;
  readonly #claim: AgentClaim | undefined;

  /** A caller that only reads needs no `claim`. */
  constructor(client: RheaClient, clock: Clock, call: CallOptions, claim?: AgentClaim) {
    this.client = client;
    this.calls = standbyCallsOf(client);
    this.call = call;
    this.#clock = clock;
    this.#claim = claim;
  }

  get record(): SiteRecord {
    if (this.stored === undefined) throw new RheaError("INTERNAL", "the cluster has no standby record");
    return this.stored;
  }

  async load(): Promise<void> {
    const [fence] = await this.calls.fences(FIRST_REGION, this.call);
    if (fence?.generation !== this.generation) this.mode = undefined;
    this.stored = fence?.record ? decodeSite(fence.record) : undefined;
    this.generation = fence?.generation ?? 0;
  }

  /** Whether the record is that of another cluster, from whose volumes this one was copied. */
  async isCopy(): Promise<boolean> {
    return this.stored !== undefined && this.stored.clusterId !== (await this.calls.clusterId(this.call));
  }

  async observe(): Promise<void> {
    const [[fence], info] = await Promise.all([
      this.calls.fences(FIRST_REGION, this.call),
      this.client.admin.clusterInfo(this.call),
    ]);
    if (isBeingRestored(info)) this.closure = "restore";
    else if (info.primaryCheck === PrimaryCheck.CHECK_PENDING) this.closure = "check";
    else this.closure = info.restore === null && fence?.mode === FenceMode.FENCE_OPEN ? undefined : "fence";
  }

  /** Lets the stores of a promoted standby serve. They start closed from now on. */
  async confirmPrimary(): Promise<void> {
    const { primaryCheck } = await this.client.admin.clusterInfo(this.call);
    if (primaryCheck !== PrimaryCheck.CHECK_PASSED) await this.calls.confirmPrimary(true, this.call);
  }

  /** Undefined deletes the record. */
  async replace(next: SiteRecord | undefined): Promise<void> {
    const record = next && { ...next, agent: this.#claim?.newest(this.stored?.agent) };
    // The clock keeps generations rising even if a recovery has rolled the first region back.
    const generation = Math.max(this.generation + 1, Math.floor(this.#clock.wallMs()));
    const text = record === undefined ? "" : encodeSite(record);
    await this.calls.setFences(
      FIRST_REGION,
      { generation, expectedGeneration: this.generation, record: text },
      this.call,
    );
    [this.generation, this.stored] = [generation, record];
  }

  update(change: Partial<SiteRecord>): Promise<void> {
    return this.replace({ ...this.record, ...change });
  }

  /** Records where a primary archives, if that is another segment than before. Returns whether it is. */
  async recordHead(head: ArchiveHead | undefined): Promise<boolean> {
    const before = this.record.head;
    const [now, then] = [head, before].map((each) => each && entryNamed(each.manifest));
    if (head === undefined || now?.segment === then?.segment) return false;
    await this.update({
      head: { ...head, link: head.link ?? (now?.chain === then?.chain ? before?.link : undefined) },
    });
    return true;
  }

  async publish(repository: Repository): Promise<void> {
    const { record, generation } = this;
    await putSiteObject(repository, { ...record, generation }, "record", Buffer.from(encodeSite(record)));
  }

  /** Sets every region's fence, and PD's gate to match, unless this process has done so. */
  async setMode(mode: FenceMode): Promise<void> {
    if (this.mode === mode) return;
    this.mode = undefined;
    await this.update({});
    if (mode !== FenceMode.FENCE_OPEN) this.closure = "fence";
    // Each is worth having if the other fails.
    const results = await Promise.allSettled([
      this.calls.setFences(ALL_KEYS, { generation: this.generation, mode }, this.call),
      mode === FenceMode.FENCE_OPEN ? this.setGate(mode) : this.#closeGate(),
    ]);
    for (const result of results) if (result.status === "rejected") throw result.reason;
    this.mode = mode;
  }

  /** The gate stops timestamps, and tells the operator and etcd's clients. A rebuild of PD opens it. */
  async setGate(mode: FenceMode): Promise<void> {
    const { restore, restoredFrom } = await this.client.admin.clusterInfo(this.call);
    const isClosed = restore?.backup === STANDBY_GATE;
    if (mode !== FenceMode.FENCE_OPEN) return isClosed ? undefined : this.#closeGate();
    const isDrill = this.record.role === "Drill";
    if (isClosed || (isDrill && restore === null && restoredFrom !== DRILL_MARK))
      await this.calls.openGate(this.generation, { ...this.call, isDrill });
  }

  /** A standby's data is replaced, so it gives up an unfinished restore. A former primary stays behind that gate. */
  async #closeGate(): Promise<void> {
    const { role } = this.record;
    if (role === "Fenced" && isBeingRestored(await this.client.admin.clusterInfo(this.call))) return;
    await this.calls.closeGate(this.generation, { ...this.call, force: role === "Standby" });
  }

  /** Forgets a standby's position if a forced recovery has changed a region, so that all rows are compared again. */
  async checkMirror(): Promise<void> {
    const fences = await this.calls.fences(ALL_KEYS, this.call);
    if (fences.some(({ mode }) => mode !== FenceMode.FENCE_MIRROR)) {
      await this.update({ position: undefined, applying: undefined });
      this.mode = undefined;
    }
    await this.setMode(FenceMode.FENCE_MIRROR);
  }
}
