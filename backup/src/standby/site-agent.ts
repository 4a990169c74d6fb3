/**
 * What `rheactl backup run` runs: it archives while its cluster is the primary, and follows while it is a standby
 * (docs/internals/standby.md). The role is in the cluster's data, so an agent without any option keeps it.
 */
import type { RheaClient } from "@rhea/client";
import { RheaError, sleep, type Clock } from "@rhea/common";
import { LAST_POINT_WAIT_MS } from "@rhea/proto";
import type { AgentOptions } from "../agent/agent.js";
import { cancellable } from "../agent/cancellation.js";
import type { BackupStatus } from "../agent/status.js";
import { TaskFailures } from "../agent/task-failures.js";
import type { Cut } from "../cut/cut.js";
import { listHeads } from "../repository/chain.js";
import { parseChain } from "../repository/names.js";
import { SiteReader, bestInformed, currentEpoch, siteOf, type SiteRecord } from "../repository/sites.js";
import { AgentClaim } from "./agent-claim.js";
import { Archiver } from "./archiver.js";
import { isCopiedIn } from "./foreign-epochs.js";
import { HANDOVER_POLL_MS } from "./handover.js";
import { join } from "./join.js";
import { leaveGroup } from "./leave-group.js";
import { LocalSite, refusal } from "./local-site.js";
import { PrimaryChecker } from "./primary-check.js";
import { fromLocation, readable, type RoleOptions, type Sites } from "./role-options.js";
import { MAX_POLL_MS, Roles } from "./roles.js";
import { NO_SUCCESSOR, UNCHECKED, describeSite, type StandbyStatus } from "./status.js";

/** A cluster without a standby looks for one this seldom. */
const INTERVALS_PER_SEARCH = 12;
const CALL_TIMEOUT_MS = 15_000;
/** Backups must not depend on the first region, which has the record. */
const RECORD_WAIT_MS = 3_000;
const UNNOTICED =
  "the primary has not noticed this standby yet, so it cannot hand over. If this lasts over a minute, check that its backup agent runs";
const REPLACED =
  "a backup agent that started later has asked for another role or location, so this one neither follows nor changes roles: stop one of the two, and restart the other";
const OTHER_USERS = "the primary has other users or grants than this standby, which gains none when it is promoted";

export interface SiteAgentOptions extends AgentOptions, RoleOptions {
  /** Gives an administrator's client with `forRestore`. It is called until it succeeds. */
  readonly connect: () => Promise<RheaClient>;
}

export class SiteAgent {
  readonly #options: SiteAgentOptions;
  readonly #archiver: Archiver;
  readonly #reader: SiteReader;
  readonly #failures: TaskFailures;
  readonly #claim: AgentClaim;
  readonly #checker: PrimaryChecker;
  #local: { readonly site: LocalSite; readonly roles: Roles } | undefined;
  #sites: readonly SiteRecord[] = [];
  #isLoaded = false;
  #isReplaced = false;
  #lastStep: Promise<unknown> | undefined;

  constructor(options: SiteAgentOptions) {
    this.#options = { ...options, repository: cancellable(options.repository, options.signal) };
    this.#reader = new SiteReader(this.#options.repository);
    this.#checker = new PrimaryChecker(this.#options);
    this.#failures = new TaskFailures(options.env, options.signal);
    const { isStandby = false, isDrill = false, failoverFromEpoch = 0 } = options;
    const settings = [isStandby, isDrill, failoverFromEpoch, options.repository.store.location];
    this.#claim = new AgentClaim(options.env.clock, JSON.stringify(settings));
    // A promoted standby's backups continue those of its predecessor, as a restored cluster's do.
    const take = async (signal?: AbortSignal): Promise<Cut> => {
      const cut = await options.cuts.take(signal);
      const restoredFrom = this.#standbyStatus()?.promotedFromPoint;
      return restoredFrom === undefined ? cut : { ...cut, restoredFrom };
    };
    this.#archiver = new Archiver({ ...options, cuts: { take }, hasStandby: () => this.#hasStandby });
  }

  status(): BackupStatus & { readonly standby?: StandbyStatus } {
    const archiving = this.#archiver.agent?.status() ?? { completedRounds: 0 };
    const standby = this.#standbyStatus();
    if (standby === undefined) return archiving;
    const warning = [
      archiving.warning,
      standby.role === "Standby" && this.#local?.roles.follower.hasOtherUsers === true && OTHER_USERS,
      standby.epoch === 1 &&
        standby.role === "Standby" &&
        this.#sites.length > 0 &&
        this.#sites.every(({ clusterId }) => clusterId !== standby.primaryClusterId) &&
        UNNOTICED,
    ]
      .filter(Boolean)
      .join("; ");
    return { ...archiving, standby, ...(warning !== "" && { warning }) };
  }

  /** Resolves after `signal` is aborted. It throws InvariantError, and reports and retries all other failures. */
  run(): Promise<void> {
    return Promise.race([this.#run(), this.#archiver.failure]);
  }

  async #run(): Promise<void> {
    const { env, signal, intervalMs, isStandby } = this.#options;
    const timer = env.scheduler.setTimer(RECORD_WAIT_MS, () => {
      if (!this.#isLoaded && isStandby !== true) this.#archiver.start();
    });
    let logged: string | undefined;
    while (!signal.aborted) {
      await (this.#lastStep = this.#failures.attempt("replication", () => this.#step()));
      const { reason, message, ...fields } = this.#standbyStatus() ?? {};
      if (message !== undefined && message !== logged && reason !== "Failed")
        env.logger.log("info", (logged = message), fields);
      const pollMs = Math.min(intervalMs / 2, this.#local?.roles.isUrgent === true ? HANDOVER_POLL_MS : MAX_POLL_MS);
      await sleep(
        env.scheduler,
        this.#isInvolved || !this.#isLoaded ? pollMs : INTERVALS_PER_SEARCH * intervalMs,
        signal,
      );
    }
    timer.cancel();
    await this.#archiver.ended();
  }

  /** See `BackupAgent.writeLastPoint`. It also cancels or finishes a change of roles, so that one cluster is open. */
  async writeLastPoint(): Promise<void> {
    const { env, signal } = this.#options;
    const { role } = this.#standbyStatus() ?? {};
    this.#local?.roles.stop();
    const isChanging =
      role === "Demoting" || role === "Promoting" || (role === "Primary" && this.#local?.site.closure === "fence");
    await Promise.all([
      isChanging && Promise.race([this.#lastStep, sleep(env.scheduler, LAST_POINT_WAIT_MS, signal)]),
      this.#archiver.agent?.writeLastPoint(),
    ]);
  }

  get #isInvolved(): boolean {
    const { isStandby = false, failoverFromEpoch } = this.#options;
    return this.#local?.site.stored !== undefined || isStandby || failoverFromEpoch !== undefined;
  }

  get #hasStandby(): boolean {
    const own = this.#local?.site.stored;
    return this.#sites.some(({ groupId, clusterId }) => groupId === own?.groupId && clusterId !== own.clusterId);
  }

  #standbyStatus(): StandbyStatus | undefined {
    if (!this.#isInvolved) return undefined;
    const record = this.#local?.site.stored;
    let status: StandbyStatus = { reason: "Starting", message: "checking the cluster and the location" };
    const [closure, progress] = [this.#local?.site.closure, this.#local?.roles.progress];
    if (record !== undefined)
      status = {
        ...describeSite(record, closure, this.#options.failoverFromEpoch),
        ...(record.role === "Primary" && (closure === undefined || progress?.role === "Demoting") && progress),
      };
    else if (this.#isLoaded && this.#archiver.agent !== undefined)
      status = { role: "Primary", reason: "WaitingForStandby", message: NO_SUCCESSOR };
    const failure = this.#failures.summary;
    const consequence = record?.role === "Primary" && closure === "check" ? `; the cluster is ${UNCHECKED}` : "";
    if (this.#isReplaced) status = { ...status, isAgentReplaced: true };
    return failure === "" ? status : { ...status, reason: "Failed", message: failure + consequence };
  }

  async #step(): Promise<void> {
    try {
      const { site, roles } = (this.#local ??= await this.#connect());
      const [failure, sites] = await Promise.all([
        this.#load(site, roles).catch((thrown: unknown) => RheaError.from(thrown)),
        fromLocation(this.#options, this.#reader.read()).catch((thrown: unknown) => RheaError.from(thrown)),
      ]);
      if (!(sites instanceof RheaError)) this.#sites = sites;
      if (failure !== undefined) {
        if (await site.isCopy()) throw failure;
        await this.#closeIfSuperseded(site, readable(sites));
        await this.#confirmIfPrimary(site, sites);
        throw failure;
      }
      // Fences must be set even while PD is down, so they do not wait for this. The next step tries again.
      const confirming = this.#confirmIfPrimary(site, sites).catch(() => undefined);
      try {
        if (site.stored === undefined) await this.#enter(site, sites);
        if (site.stored !== undefined) await roles.step(sites);
      } finally {
        if (site.stored?.role === "Primary" || site.stored?.role === "Drill")
          await confirming.then(() => site.observe());
      }
    } catch (thrown) {
      // Otherwise archiving reports the same outage.
      if (this.#isInvolved) throw thrown;
    }
  }

  async #connect(): Promise<{ site: LocalSite; roles: Roles }> {
    const { connect, env, signal } = this.#options;
    const site = new LocalSite(await connect(), env.clock, { signal, timeoutMs: CALL_TIMEOUT_MS }, this.#claim);
    return { site, roles: new Roles(site, this.#archiver, this.#reader, this.#options) };
  }

  async #load(site: LocalSite, { follower }: Roles): Promise<undefined> {
    await site.load();
    if (await site.isCopy()) await leaveGroup(site, follower, this.#options);
    this.#isLoaded = true;
    if (site.stored === undefined && this.#options.isStandby !== true) this.#archiver.start();
    this.#isReplaced = this.#claim.isSuperseded(site.stored?.agent);
    if (!this.#isReplaced) return;
    // A primary's backups go on, in case the other agent is gone.
    if (site.stored?.role !== "Primary") this.#archiver.stop();
    throw refusal("OPERATION_REFUSED", REPLACED);
  }

  async #confirmIfPrimary(site: LocalSite, sites: Sites): Promise<void> {
    if (!(sites instanceof RheaError)) await this.#checker.check(site, { sites, unreadable: this.#reader.unreadable });
  }

  /** Without its first region a cluster cannot be fenced, but PD's gate still keeps clients from the others. */
  async #closeIfSuperseded(site: LocalSite, sites: readonly SiteRecord[]): Promise<void> {
    if (sites.length === 0) return;
    const { clusterId } = await site.client.admin.clusterInfo(site.call);
    const own = site.stored ?? siteOf(sites, clusterId);
    const credible = sites.filter((each) => !isCopiedIn(each, sites, this.#options.repository.store.location));
    if (own !== undefined && own.role !== "Drill" && currentEpoch(bestInformed(own, credible)).clusterId !== clusterId)
      await site.calls.closeGate(site.generation, site.call);
  }

  /** Gives a cluster its record once it has a standby or is to become one. */
  async #enter(site: LocalSite, all: Sites): Promise<void> {
    const { repository, isStandby = false, sourceClusterId, failoverFromEpoch } = this.#options;
    const sites = readable(all);
    const { clusterId } = await site.client.admin.clusterInfo(site.call);
    // A forced recovery may have lost the record with the first region.
    const published = sites.find((each) => each.clusterId === clusterId);
    if (published?.role === "Promoting") return site.replace(published);
    if (published !== undefined) return site.replace({ ...published, position: undefined, applying: undefined });
    if (sites.some(({ groupId }) => groupId === clusterId)) {
      await this.#closeIfSuperseded(site, sites);
      const epochs = [currentEpoch({ groupId: clusterId, epochs: [] })];
      return site.replace({ groupId: clusterId, clusterId, role: "Primary", wantsPrimary: !isStandby, epochs });
    }
    if (failoverFromEpoch !== undefined)
      throw refusal("INVALID_ARGUMENT", "--failover-from-epoch has no effect, because this cluster is no standby");
    if (!isStandby) return;
    try {
      await join(site, repository, sites, sourceClusterId);
    } catch (thrown) {
      // A primary that was told to hand over before it had a standby must go on archiving.
      const owners = (await listHeads(repository.store)).map(({ chain }) => parseChain(chain).clusterId);
      if (owners.includes(clusterId)) this.#archiver.start();
      if (owners.length === 0 || owners.some((id) => id !== clusterId)) throw thrown;
    }
  }
}

/** The status that the cluster's record gives, without its agent. Undefined if it has never had or been a standby. */
export async function readStandbyStatus(client: RheaClient, clock: Clock): Promise<StandbyStatus | undefined> {
  const site = new LocalSite(client, clock, {});
  await site.load();
  if (site.stored === undefined) return undefined;
  await site.observe();
  return describeSite(site.stored, site.closure);
}
