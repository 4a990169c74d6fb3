/**
 * What the raft host does on each tick: detects a stalled disk, ticks the groups that are not quiesced, and triggers
 * heartbeats and maintenance.
 */
import type { StaleDiskCheck } from "../stale-disk/stale-disk-check.js";
import type { HostLimits, RaftHostOptions } from "./api.js";
import { DiskStallDetector } from "./disk-stall-detector.js";
import { CampaignLimiter } from "./elections/campaign-limiter.js";
import type { FastFailover } from "./elections/fast-failover.js";
import type { Group } from "./group.js";
import type { HostLoop } from "./host-loop.js";
import type { Links } from "./messages/links.js";
import type { LogPositionGossip } from "./messages/log-position-gossip.js";
import type { Quiescer } from "./quiesce/quiescer.js";
import type { StoreConditions } from "./store-conditions.js";
import type { TickTiming } from "./ticks.js";

export interface HostTickerDependencies {
  readonly options: RaftHostOptions;
  readonly limits: HostLimits;
  readonly loop: HostLoop;
  readonly links: Links;
  readonly conditions: StoreConditions;
  readonly quiescer: Quiescer;
  readonly failover: FastFailover;
  readonly staleDisk: StaleDiskCheck;
  readonly gossip: LogPositionGossip;
}

export class HostTicker {
  /** Ticks since the host started. */
  tick = 0;
  /** Whether a log write has been pending for an election timeout. */
  isDiskStalled = false;
  #areDigestsDue = false;
  readonly #campaigns = new CampaignLimiter();
  readonly #disk: DiskStallDetector;
  readonly #deps: HostTickerDependencies;

  constructor(deps: HostTickerDependencies) {
    this.#deps = deps;
    this.#disk = new DiskStallDetector(deps.limits.electionTicks, deps.limits.tickMs);
  }

  onTick({ isLate, isDoubled }: TickTiming): void {
    const isLongInterval = isLate || isDoubled;
    const { options, limits, loop, links, conditions, quiescer, failover, staleDisk, gossip } = this.#deps;
    this.tick++;
    this.#campaigns.onTick(this.tick, isLate);
    const { tickMs, electionTicks, heartbeatTicks } = limits;
    const wasStalled = this.isDiskStalled;
    this.isDiskStalled = this.#disk.isStalled(options.log.stats());
    if (this.isDiskStalled && !wasStalled) options.logger.log("warn", "log writes are stalled: giving up leadership");
    if (isLongInterval || this.isDiskStalled) this.voidLeases();
    // Heartbeats are suppressed too, so a group whose transfer fails elects a new leader by timeout.
    if (this.isDiskStalled && (!wasStalled || this.tick % electionTicks === 0)) conditions.evictLeaders();
    const isHeartbeat = this.tick % heartbeatTicks === 0;
    if (isHeartbeat) failover.onHeartbeatTick(this.tick);
    if (isHeartbeat) conditions.onHeartbeatTick();
    for (const group of quiescer.awake) {
      if (isHeartbeat) quiescer.prepare(group);
      // After a long interval, the followers would time out before the next regular heartbeat.
      else if (isLongInterval) group.core?.sendHeartbeats();
      if (group.quiescence.quiesced === undefined) group.onTick();
    }
    quiescer.onTick(isLate);
    if (isHeartbeat || isLongInterval) {
      this.#areDigestsDue = !this.isDiskStalled;
      links.onHeartbeatTick();
      loop.schedule();
    }
    if (this.tick % Math.max(1, Math.round(1_000 / tickMs)) === 0) quiescer.maintain();
    gossip.onTick(this.tick, staleDisk);
  }

  /**
   * Invalidates leader leases. They are measured in ticks, so they are unsafe once time has passed without ticks.
   * Quiesced groups hold none.
   */
  voidLeases(): void {
    const { options, quiescer } = this.#deps;
    if (options.readOnly !== "leaseBased") return;
    for (const group of quiescer.awake) group.core?.voidLease();
  }

  /** Whether a group may campaign now. If so, it counts towards the limit on concurrent campaigns. */
  mayCampaign(group: Group): boolean {
    return this.#deps.conditions.takesLeadership && this.#campaigns.tryStart(group, this.tick);
  }

  /**
   * Queues the digests that replace the heartbeats of quiesced groups, if a tick has made them due. Called before the
   * transport flushes.
   */
  sendDueDigests(): void {
    if (this.#areDigestsDue) this.#deps.quiescer.sendDigests();
    this.#areDigestsDue = false;
  }
}
