/**
 * Gossips each store's durable log position, for the stale-disk check: a restored volume snapshot of a running store is
 * recognised by its shorter log. Heartbeats carry the position between leaders and followers. This adds pings between
 * followers, which otherwise exchange nothing and may be the only survivors. See docs/internals/store-identity.md.
 */
import type { StaleDiskCheckSettings } from "../host-api.js";
import type { Links } from "./links.js";

const INTERVAL_MS = 3_000;
const POLL_MS = 1_000;

export interface LogPositionGossipOptions {
  /** The stale-disk check's settings; undefined if it is disabled. Their `lives` is the incarnation registry. */
  readonly staleDiskCheck: StaleDiskCheckSettings | undefined;
  readonly storeId: number;
  readonly tickMs: number;
  readonly links: Pick<Links, "ping" | "isUp">;
  readonly groups: () => Iterable<{ readonly members: { readonly all: readonly { readonly storeId: number }[] } }>;
  readonly durableFrame: () => number | undefined;
}

/** Sends the local log position to all stores that share a group with this one, and persists theirs. */
export class LogPositionGossip {
  readonly #options: LogPositionGossipOptions;
  #sentFrame: number | undefined;
  /** The stores that were connected at the last poll. Undefined if PD (the placement driver) was reachable. */
  #connected: readonly number[] | undefined = [];

  constructor(options: LogPositionGossipOptions) {
    this.#options = options;
  }

  /**
   * Called after each tick. `start`: whether the stale-disk check may have let any group start, and whether it has
   * finished for all.
   */
  onTick(tick: number, start: { readonly hasStarted: boolean; readonly isSettled: boolean }): void {
    const { staleDiskCheck, tickMs } = this.#options;
    if (staleDiskCheck === undefined) return;
    if (tick % Math.ceil(POLL_MS / tickMs) === 0) {
      const { hasStarted, isSettled } = start;
      if (isSettled) staleDiskCheck.lives.clearRequirements();
      if (isSettled || hasStarted) this.#noteWitnesses(staleDiskCheck);
    }
    if (tick % Math.ceil(INTERVAL_MS / tickMs) !== 0) return;
    staleDiskCheck.lives.keepLogs();
    this.#broadcast(staleDiskCheck);
  }

  /**
   * While PD is unreachable, persists which stores receive the log position (the witnesses). A restart from this disk
   * must then probe one of them.
   */
  #noteWitnesses({ lives, isPdAway }: StaleDiskCheckSettings): void {
    const { links } = this.#options;
    if (isPdAway?.() !== true) {
      this.#connected = undefined;
      lives.noteWitnesses([]);
      return;
    }
    const others = this.#otherStores();
    const before = this.#connected ?? others;
    this.#connected = others.filter((id) => links.isUp(id));
    for (const id of others) if (!links.isUp(id)) links.ping(id);
    // Drop a store only after two polls, because the machines of a site that loses power do not fail at the same
    // instant.
    const witnesses = others.filter((id) => links.isUp(id) || before.includes(id));
    if (witnesses.length > 0) lives.noteWitnesses(witnesses);
  }

  #broadcast({ lives }: StaleDiskCheckSettings): void {
    const { links, durableFrame } = this.#options;
    const frame = durableFrame();
    if (frame === this.#sentFrame) return;
    this.#sentFrame = frame;
    const others = this.#otherStores();
    // Every heartbeat carries the log position.
    for (const storeId of others) links.ping(storeId);
    // Other stores' positions renew the file. Without that, an older copy that is written over it would pass.
    if (others.length === 0) lives.stamp({ isForced: true });
  }

  #otherStores(): number[] {
    const { storeId: self, groups } = this.#options;
    const storeIds = new Set<number>();
    for (const { members } of groups()) for (const { storeId } of members.all) storeIds.add(storeId);
    return [...storeIds].filter((id) => id !== 0 && id !== self).sort((a, b) => a - b);
  }
}
