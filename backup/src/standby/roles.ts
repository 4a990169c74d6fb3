/** What a member of a group does in each role. Each step starts from the stored record, so any step can be repeated. */
import { RheaError, sleep } from "@rhea/common";
import { FenceMode } from "@rhea/proto";
import { within } from "../agent/cancellation.js";
import { publicSummary } from "../agent/task-failures.js";
import { listHeads } from "../repository/chain.js";
import { pointId } from "../repository/names.js";
import { isMissing } from "../repository/read-blocks.js";
import { bestInformed, currentEpoch, type ArchiveHead, type SiteReader, type SiteRecord } from "../repository/sites.js";
import type { Archiver } from "./archiver.js";
import { Follower, positionAt } from "./follower.js";
import { hasOtherMembers } from "./foreign-epochs.js";
import { HANDOVER_LIMIT_MS, HANDOVER_POLL_MS, asksForPromotion, handOver, isCaughtUp } from "./handover.js";
import { finishJoining } from "./join.js";
import { NOT_LEADING, learnEpochs } from "./learn-epochs.js";
import { isBeingRestored, refusal, type LocalSite } from "./local-site.js";
import {
  beginDrill,
  beginFailover,
  beginTakeover,
  finishPromotion,
  openForDrill,
  refuseIfRestored,
} from "./promotion.js";
import { fromLocation, readable, type RoleOptions, type Sites } from "./role-options.js";
import type { StandbyStatus } from "./status.js";

/** A forced failover tries for this long to get newer points from the location. */
const FAILOVER_WAIT_MS = 30_000;
/** After a failed switchover, clients get this long before the next attempt. */
const HANDOVER_RETRY_MS = 60_000;
const MIRROR_CHECK_INTERVAL_MS = 300_000;
/** In a replicated bucket, an object may be missing for this long before that counts as a failure. */
const LATE_OBJECT_MS = 60_000;
/** How often a member of a group reads the location, at least. */
export const MAX_POLL_MS = 2_500;
/** A primary that is alive gets this long to notice a forced failover and close, before its successor opens. */
export const NOTICE_MS = 2 * MAX_POLL_MS;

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
  readonly #dueMs = { handover: 0, mirrorCheck: 0, failover: Infinity, lateObject: Infinity };
  readonly #stopping = new AbortController();
  /** How many steps of this process have applied a point. */
  #advances = 0;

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
    await learnEpochs({ site, archiver: this.#archiver, reader: this.#reader, options: this.#options }, sites);
    if (site.record.role === "Drill" && !this.#wantsDrill) await this.#endDrill();
    if (site.record.role === "Fenced") await this.#asFenced(sites);
    if (site.record.role === "Standby") await this.#asStandby(sites);
    if (site.record.role === "Drill") return this.#asDrill();
    if (site.record.role === "Promoting") await this.#promote(sites);
    if (site.record.role === "Primary") await this.#asPrimary(sites);
    if (site.mode !== undefined) await site.setGate(site.mode);
    this.#checkFlags(readable(sites));
    this.#checkOthers(readable(sites));
  }

  /** Cancels a switchover before its commit point, and begins no other. */
  stop(): void {
    this.#stopping.abort(refusal("CANCELLED", "the backup agent is stopping"));
  }

  #checkOthers(sites: readonly SiteRecord[]): void {
    const { record } = this.#site;
    const { epoch, clusterId } = currentEpoch(bestInformed(record, sites));
    if (record.role === "Primary" && epoch > currentEpoch(record).epoch) {
      const advice = `if that is real, turn on --standby here, and otherwise delete sites/${clusterId}/ from the location`;
      throw refusal("INVALID_CONFIG", `cluster ${clusterId} has failed over in another location: ${advice}`);
    }
    const id = [...this.#reader.unreadable.keys()].find((each) => each !== record.clusterId);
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

  get #isAtHome(): boolean {
    return this.#site.record.location === this.#options.repository.store.location;
  }

  /** A switchover that the primary has committed ends a drill. */
  get #wantsDrill(): boolean {
    const { record } = this.#site;
    return this.#options.isDrill === true && currentEpoch(record).clusterId !== record.clusterId;
  }

  #checkFlags(sites: readonly SiteRecord[]): void {
    const { failoverFromEpoch = 0, sourceClusterId } = this.#options;
    const { record } = this.#site;
    const { epoch } = currentEpoch(record);
    if (this.#options.isDrill === true && record.role === "Primary")
      throw refusal(
        "INVALID_ARGUMENT",
        "--drill is for a standby, and this cluster is the primary: it goes on serving",
      );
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
    const summaryOf = ({ role, wantsPrimary, epochs, head, location, position }: SiteRecord): string =>
      JSON.stringify([role, wantsPrimary, epochs, head, location, withPosition && position]);
    const published = readable(sites).find(({ clusterId }) => clusterId === record.clusterId);
    if (published === undefined || summaryOf(published) !== summaryOf(record))
      await fromLocation(this.#options, this.#site.publish(this.#options.repository));
    if (record.isUnannounced !== true) return;
    const isAnnounced = await fromLocation(
      this.#options,
      hasOtherMembers(this.#options.repository, record, readable(sites)),
    );
    if (isAnnounced) await this.#site.update({ isUnannounced: undefined });
  }

  async #asFenced(sites: Sites): Promise<void> {
    const site = this.#site;
    await site.setMode(FenceMode.FENCE_CLOSED);
    // Half of a restore is no restore point.
    if (site.record.position === undefined && !isBeingRestored(await site.client.admin.clusterInfo(site.call))) {
      const last = await this.#archiver.start().archiveNow();
      const own = site.record.epochs.findLast(({ clusterId }) => clusterId === site.record.clusterId);
      await site.update({ position: positionAt(last, own?.epoch ?? 0), divergedPoint: pointId(last.entry) });
    }
    this.#archiver.stop();
    if (site.record.wantsPrimary && !this.#isFailingOver) return this.#publish(sites);
    await site.setMode(FenceMode.FENCE_MIRROR);
    await site.update({ role: "Standby" });
  }

  async #asDrill(): Promise<void> {
    this.#archiver.stop();
    await openForDrill(this.#site, this.#options.env);
    await this.#site.setGate(FenceMode.FENCE_OPEN);
  }

  /** Without a position, all rows are compared with the primary's, and no promotion is possible until then. */
  #endDrill(): Promise<void> {
    return this.#site.update({ role: "Standby", position: undefined, promotedRevision: undefined });
  }

  async #asStandby(sites: Sites): Promise<void> {
    const { repository, env } = this.#options;
    const site = this.#site;
    this.#archiver.stop();
    if (site.record.isJoining === true) await finishJoining(site);
    const { epoch, clusterId, handover, manifest = "" } = currentEpoch(site.record);
    const takeover = clusterId === site.record.clusterId ? handover : undefined;
    const mayPromote = takeover !== undefined || this.#isFailingOver || this.#wantsDrill;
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
    if (this.#isFailingOver) return this.#failOver(sites);
    await this.#follow(readable(sites));
    const { position, applying } = site.record;
    if (this.#wantsDrill && position?.epoch === epoch && applying === undefined) await beginDrill(site);
  }

  /** It gives up newer points only if the location has been unreachable, empty or damaged for a while. */
  async #failOver(sites: Sites): Promise<void> {
    const { repository, env } = this.#options;
    const { position } = this.#site.record;
    try {
      await this.#follow(readable(sites));
      // It names the missing key. The points that this record leads to may be newer.
      const unreadable = this.#reader.unreadable.get(currentEpoch(this.#site.record).clusterId);
      if (unreadable !== undefined) throw unreadable;
      await refuseIfRestored(this.#site, repository);
    } catch (thrown) {
      const { code, message } = RheaError.from(thrown);
      const isLost = sites instanceof RheaError || code === "CORRUPTION" || code === "NOT_FOUND";
      if (isLost && !this.#isAtHome)
        throw refusal(
          "INVALID_CONFIG",
          "this is not the location that the standby has followed: change --to only after the failover",
        );
      const nowMs = env.clock.monotonicMs();
      // Objects are still arriving.
      if (this.#site.record.position?.manifest.name !== position?.manifest.name) this.#dueMs.failover = Infinity;
      this.#dueMs.failover = isLost ? Math.min(this.#dueMs.failover, nowMs + FAILOVER_WAIT_MS) : Infinity;
      if (nowMs < this.#dueMs.failover) throw thrown;
      env.logger.log("warn", `failing over without newer points: ${message}`);
    }
    await beginFailover(this.#site, repository, Math.floor(env.clock.wallMs()), this.#options);
  }

  async #follow(sites: readonly SiteRecord[]): Promise<void> {
    const { record } = this.#site;
    const { epoch, clusterId } = currentEpoch(record);
    if (sites.length === 0 && (await listHeads(this.#options.repository.store, `${clusterId}-`)).length === 0)
      throw refusal("NOT_FOUND", `the location has no backup of cluster ${clusterId}: --to must be where it archives`);
    const primary = sites.find((each) => each.clusterId === clusterId && currentEpoch(each).epoch === epoch);
    if (this.#isFailingOver) return this.follower.catchUp(await this.follower.lastHead(primary?.head));
    // A location that takes no writes may still have new points.
    await this.#publish(sites).finally(() => this.#catchUp(primary?.head));
    this.isUrgent = record.wantsPrimary && primary?.wantsPrimary === false;
    if (this.isUrgent) await this.#publish(sites, true);
  }

  async #catchUp(head: ArchiveHead | undefined): Promise<void> {
    const { env, repository } = this.#options;
    const site = this.#site;
    const before = site.record.position?.manifest.name;
    const hasAdvanced = (): boolean => site.record.position?.manifest.name !== before;
    try {
      await this.follower.catchUp(head);
      this.#dueMs.lateObject = Infinity;
    } catch (thrown) {
      const nowMs = env.clock.monotonicMs();
      this.#dueMs.lateObject = Math.min(hasAdvanced() ? Infinity : this.#dueMs.lateObject, nowMs + LATE_OBJECT_MS);
      if (!isMissing(thrown) || nowMs >= this.#dueMs.lateObject) throw thrown;
    }
    // A copy of the location has newer points only once.
    const { location } = repository.store;
    if (hasAdvanced() && ++this.#advances > 1 && site.record.location !== location) await site.update({ location });
  }

  async #promote(sites: Sites): Promise<void> {
    const site = this.#site;
    this.#archiver.stop();
    // The former primary may have given up on this cluster while it was down.
    const { epochs } = bestInformed(site.record, await this.#announce(sites));
    if (epochs === site.record.epochs) await finishPromotion(site, this.#options.env);
    else await site.update({ epochs, role: "Fenced", ...NOT_LEADING });
  }

  /** Publishes the new epoch. Returns the records once the former primary knows it, or has had the time to read it. */
  async #announce(known: Sites): Promise<readonly SiteRecord[]> {
    const { env, signal } = this.#options;
    const { epochs } = this.#site.record;
    const { epoch, handover } = currentEpoch(this.#site.record);
    const hasNoticed = (each: SiteRecord): boolean =>
      each.clusterId === epochs.at(-2)?.clusterId && currentEpoch(each).epoch >= epoch;
    let sites: readonly SiteRecord[] = [];
    let [isPublished, endMs] = [false, env.clock.monotonicMs() + NOTICE_MS];
    for (;;) {
      let failure: RheaError | undefined;
      try {
        if (!isPublished) {
          // A location that could not be read may be another one.
          await this.#publish(known instanceof RheaError && this.#isAtHome ? [] : known);
          [isPublished, endMs] = [true, env.clock.monotonicMs() + NOTICE_MS];
        }
        sites = await fromLocation(this.#options, this.#reader.read());
      } catch (thrown) {
        if (signal.aborted) throw thrown;
        failure = RheaError.from(thrown);
      }
      if (handover === undefined && !sites.some(hasNoticed) && env.clock.monotonicMs() < endMs) {
        await sleep(env.scheduler, HANDOVER_POLL_MS, signal);
        continue;
      }
      // A later step publishes it.
      if (!isPublished)
        env.logger.log("warn", `promoting without telling the other cluster: ${failure?.message ?? ""}`);
      return sites;
    }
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
    const stopping = this.#stopping.signal;
    const { entry } = await within(env.scheduler, HANDOVER_LIMIT_MS, archiver.archiveNow(), late, stopping);
    const successor = candidates.find((each) => isCaughtUp(each, entry));
    if (successor === undefined) return;
    this.progress = {
      role: "Demoting",
      reason: "SwitchingOver",
      message: `handing over to cluster ${successor.clusterId}`,
    };
    try {
      await handOver({ ...this.#options, site, archiver, reader: this.#reader, stopping }, successor.clusterId);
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
