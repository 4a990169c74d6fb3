/** What a member of a group does in each role. Each step starts from the stored record, so any step can be repeated. */
import { RheaError } from "@rhea/common";
import { FenceMode } from "@rhea/proto";
import type { AgentOptions } from "../agent/agent.js";
import { within } from "../agent/cancellation.js";
import { publicSummary } from "../agent/task-failures.js";
import { listHeads } from "../repository/chain.js";
import { pointId } from "../repository/names.js";
import { bestInformed, currentEpoch, type SiteReader, type SiteRecord } from "../repository/sites.js";
import type { Archiver } from "./archiver.js";
import { Follower, positionAt, type FollowerOptions } from "./follower.js";
import { HANDOVER_LIMIT_MS, asksForPromotion, handOver, isCaughtUp } from "./handover.js";
import { finishJoining } from "./join.js";
import { refusal, type LocalSite } from "./local-site.js";
import { beginFailover, beginTakeover, finishPromotion, refuseIfRestored } from "./promotion.js";
import type { StandbyStatus } from "./status.js";

/** A forced failover tries for this long to get newer points from the location. */
const FAILOVER_WAIT_MS = 30_000;
/** After a failed switchover, clients get this long before the next attempt. */
const HANDOVER_RETRY_MS = 60_000;
const MIRROR_CHECK_INTERVAL_MS = 300_000;
/** A location that hangs must not keep a cluster closed. */
const LOCATION_LIMIT_MS = 10_000;

export interface RoleOptions extends FollowerOptions, Pick<AgentOptions, "signal"> {
  /** The role that the cluster should have. It changes only once the other site agrees. */
  readonly isStandby?: boolean | undefined;
  /** Whom a new standby follows, if unrelated clusters share the location. */
  readonly sourceClusterId?: number | undefined;
  /** Promotes a standby without the primary's consent, if this is the current epoch. */
  readonly failoverFromEpoch?: number | undefined;
}

/** The published records, or why they could not be read. */
export type Sites = readonly SiteRecord[] | RheaError;

export function readable(sites: Sites): readonly SiteRecord[] {
  if (sites instanceof RheaError) throw sites;
  return sites;
}

export function fromLocation<T>({ env }: RoleOptions, work: Promise<T>): Promise<T> {
  const late = () => refusal("UNAVAILABLE", `the location has not answered in ${LOCATION_LIMIT_MS / 1000} s`);
  return within(env.scheduler, LOCATION_LIMIT_MS, work, late);
}

export class Roles {
  readonly follower: Follower;
  /** What the record does not say about a primary's switchover. */
  progress: Pick<StandbyStatus, "role" | "reason" | "message"> | undefined;
  /** Whether the other site waits for this one. */
  isUrgent = false;
  readonly #site: LocalSite;
  readonly #archiver: Archiver;
  readonly #reader: SiteReader;
  readonly #options: RoleOptions;
  readonly #dueMs = { handover: 0, mirrorCheck: 0, failover: Infinity };

  constructor(site: LocalSite, archiver: Archiver, reader: SiteReader, options: RoleOptions) {
    this.#site = site;
    this.#archiver = archiver;
    this.#reader = reader;
    this.#options = options;
    this.follower = new Follower(site, options);
  }

  async step(all: Sites): Promise<void> {
    const site = this.#site;
    const sites = all instanceof RheaError ? all : all.filter(({ groupId }) => groupId === site.record.groupId);
    this.isUrgent = false;
    await this.#learn(sites instanceof RheaError ? [] : sites);
    if (site.record.role === "Fenced") await this.#asFenced(sites);
    if (site.record.role === "Standby") await this.#asStandby(sites);
    if (site.record.role === "Promoting") await this.#promote(sites);
    if (site.record.role === "Primary") await this.#asPrimary(sites);
    if (site.mode !== undefined) await site.setGate(site.mode);
    this.#checkFlags(readable(sites));
    const [id] = this.#reader.unreadable.filter((each) => each !== site.record.clusterId);
    if (id === undefined) return;
    const advice = `give both clusters the same keys, or if it is gone, delete sites/${id}/ from the location`;
    throw refusal(
      "INVALID_CONFIG",
      `the record of cluster ${id} is unreadable, so its failover would go unnoticed: ${advice}`,
    );
  }

  get #isFailingOver(): boolean {
    return this.#options.failoverFromEpoch === currentEpoch(this.#site.record).epoch;
  }

  async #learn(sites: readonly SiteRecord[]): Promise<void> {
    const { record } = this.#site;
    const { location } = this.#options.repository.store;
    if (sites.length > 0 && record.location !== location) await this.#site.update({ location });
    const { epochs } = bestInformed(record, sites);
    const wantsPrimary = this.#options.isStandby !== true;
    if (epochs !== record.epochs && (record.role === "Primary" || record.role === "Promoting"))
      await this.#site.update({ epochs, wantsPrimary, role: "Fenced", head: undefined, position: undefined });
    else if (epochs !== record.epochs || wantsPrimary !== record.wantsPrimary)
      await this.#site.update({ epochs, wantsPrimary });
  }

  #checkFlags(sites: readonly SiteRecord[]): void {
    const { failoverFromEpoch = 0, sourceClusterId } = this.#options;
    const { record } = this.#site;
    const { epoch } = currentEpoch(record);
    if (failoverFromEpoch > epoch)
      throw refusal(
        "INVALID_ARGUMENT",
        `--failover-from-epoch is ${failoverFromEpoch}, but the current epoch is ${epoch}`,
      );
    const known = [record.groupId, ...[...record.epochs, ...sites].map(({ clusterId }) => clusterId)];
    if (sourceClusterId !== undefined && !known.includes(sourceClusterId))
      throw refusal(
        "INVALID_ARGUMENT",
        `--source-cluster is ${sourceClusterId}, but this cluster has the data of ${record.groupId}: use a new, empty cluster`,
      );
  }

  /** A standby's position changes with every point, so it is published only for a primary that waits for it. */
  async #publish(sites: Sites, withPosition = false): Promise<void> {
    const { record } = this.#site;
    const summaryOf = ({ role, wantsPrimary, epochs, head, position }: SiteRecord): string =>
      JSON.stringify([role, wantsPrimary, epochs, head, withPosition && position]);
    const published = readable(sites).find(({ clusterId }) => clusterId === record.clusterId);
    if (published === undefined || summaryOf(published) !== summaryOf(record))
      await fromLocation(this.#options, this.#site.publish(this.#options.repository));
  }

  async #asFenced(sites: Sites): Promise<void> {
    const site = this.#site;
    await site.setMode(FenceMode.FENCE_CLOSED);
    if (site.record.position === undefined) {
      const last = await this.#archiver.start().archiveNow();
      const own = site.record.epochs.findLast(({ clusterId }) => clusterId === site.record.clusterId);
      await site.update({ position: positionAt(last, own?.epoch ?? 0), divergedPoint: pointId(last.entry) });
    }
    this.#archiver.stop();
    if (site.record.wantsPrimary && !this.#isFailingOver) return this.#publish(sites);
    await site.setMode(FenceMode.FENCE_MIRROR);
    await site.update({ role: "Standby" });
  }

  async #asStandby(sites: Sites): Promise<void> {
    const { repository, env } = this.#options;
    const site = this.#site;
    this.#archiver.stop();
    if (site.record.isJoining === true) await finishJoining(site);
    const { epoch, clusterId, handover, manifest = "" } = currentEpoch(site.record);
    const takeover = clusterId === site.record.clusterId ? handover : undefined;
    const mayPromote = takeover !== undefined || this.#isFailingOver;
    // An interrupted point may have left commands in flight, which new fences stop.
    if (site.record.applying !== undefined) site.mode = undefined;
    if (mayPromote || site.mode === undefined || env.clock.monotonicMs() >= this.#dueMs.mirrorCheck) {
      await site.checkMirror();
      this.#dueMs.mirrorCheck = env.clock.monotonicMs() + MIRROR_CHECK_INTERVAL_MS;
    }
    if (takeover !== undefined) {
      await this.follower.reach(manifest, epoch - 1);
      return beginTakeover(site, repository, takeover.locks);
    }
    await (this.#isFailingOver ? this.#failOver(sites) : this.#follow(readable(sites)));
  }

  /** It gives up newer points only if the location has been unreachable, empty or damaged for a while. */
  async #failOver(sites: Sites): Promise<void> {
    const { repository, env } = this.#options;
    try {
      await this.#follow(readable(sites));
      await refuseIfRestored(this.#site, repository);
    } catch (thrown) {
      const { code, message } = RheaError.from(thrown);
      const isLost = sites instanceof RheaError || code === "CORRUPTION" || code === "NOT_FOUND";
      if (isLost && this.#site.record.location !== repository.store.location)
        throw refusal(
          "INVALID_CONFIG",
          "this is not the location that the standby has followed: change --to only after the failover",
        );
      const nowMs = env.clock.monotonicMs();
      this.#dueMs.failover = isLost ? Math.min(this.#dueMs.failover, nowMs + FAILOVER_WAIT_MS) : Infinity;
      if (nowMs < this.#dueMs.failover) throw thrown;
      env.logger.log("warn", `failing over without newer points: ${message}`);
    }
    await beginFailover(this.#site, Math.floor(env.clock.wallMs()));
  }

  async #follow(sites: readonly SiteRecord[]): Promise<void> {
    const { record } = this.#site;
    const { epoch, clusterId } = currentEpoch(record);
    if (sites.length === 0 && (await listHeads(this.#options.repository.store, `${clusterId}-`)).length === 0)
      throw refusal("NOT_FOUND", `the location has no backup of cluster ${clusterId}: --to must be where it archives`);
    const primary = sites.find((each) => each.clusterId === clusterId && currentEpoch(each).epoch === epoch);
    if (this.#isFailingOver) return this.follower.catchUp(primary?.head);
    // A location that takes no writes may still have new points.
    await this.#publish(sites).finally(() => this.follower.catchUp(primary?.head));
    this.isUrgent = record.wantsPrimary && primary?.wantsPrimary === false;
    if (this.isUrgent) await this.#publish(sites, true);
  }

  async #promote(sites: Sites): Promise<void> {
    this.#archiver.stop();
    try {
      await this.#publish(sites);
      // The former primary may have given up on this cluster while it was down.
      await this.#learn(await fromLocation(this.#options, this.#reader.read()));
    } catch (thrown) {
      // A later step publishes it.
      this.#options.env.logger.log(
        "warn",
        `promoting without telling the other cluster: ${RheaError.from(thrown).message}`,
      );
    }
    if (this.#site.record.role === "Promoting") await finishPromotion(this.#site);
  }

  async #asPrimary(sites: Sites): Promise<void> {
    const site = this.#site;
    // Ranges that have a quorum are archived even while others cannot be opened.
    await site.setMode(FenceMode.FENCE_OPEN).finally(() => this.#archiver.start());
    await site.recordHead(this.#archiver.start().head);
    await this.#publish(sites);
    const others = readable(sites).filter(({ clusterId }) => clusterId !== site.record.clusterId);
    const candidates = site.record.wantsPrimary ? [] : others.filter(asksForPromotion);
    if (candidates.length === 0) this.progress = undefined;
    else if (this.#options.env.clock.monotonicMs() >= this.#dueMs.handover) await this.#switchOver(candidates);
  }

  async #switchOver(candidates: readonly SiteRecord[]): Promise<void> {
    const { env } = this.#options;
    const [site, archiver] = [this.#site, this.#archiver.start()];
    const ids = candidates.map(({ clusterId }) => clusterId).join(" or ");
    this.progress = {
      reason: "WaitingForStandby",
      message: `still serving until standby ${ids} has caught up: see its status`,
    };
    if (archiver.head === undefined) return;
    // This proves that archiving works, and leaves little for the final point.
    const late = () => refusal("DEADLINE_EXCEEDED", "a restore point takes too long for a switchover");
    const { entry } = await within(env.scheduler, HANDOVER_LIMIT_MS, archiver.archiveNow(), late);
    const successor = candidates.find((each) => isCaughtUp(each, entry));
    if (successor === undefined) return;
    this.progress = {
      role: "Demoting",
      reason: "SwitchingOver",
      message: `handing over to cluster ${successor.clusterId}`,
    };
    try {
      await handOver({ ...this.#options, site, archiver, reader: this.#reader }, successor.clusterId);
    } catch (thrown) {
      const error = RheaError.from(thrown);
      env.logger.log("error", `the switchover failed: ${error.message}`, { code: error.code });
      this.#dueMs.handover = env.clock.monotonicMs() + HANDOVER_RETRY_MS;
      this.progress = {
        reason: "Failed",
        message: `still serving, because the switchover failed: ${publicSummary(error)}`,
      };
      // If the last step took effect after all, the record has another generation, and this fails.
      return site.setMode(FenceMode.FENCE_OPEN);
    }
    this.progress = undefined;
    if (site.record.role === "Standby") this.#archiver.stop();
    await this.#publish([]);
  }
}
