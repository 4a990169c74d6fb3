/**
 * Tracks the regions that need the once-a-second maintenance tick, so that idle regions cost nothing, and proposes
 * their session expiry.
 */
import { CommandKind } from "@rhea/proto";
import type { Region } from "../region/region.js";
import { planExpiry, planKeyExpiry } from "../sessions/expiry.js";
import { execute } from "../region/region-handle.js";
import { mayHaveHistory } from "./history-trimmer.js";

/**
 * A region stays on the list while it has sessions or a merge to finish. A leader also stays for intents, for history,
 * and for rows or leases that expire. A region comes back when anything of it changes, including its leadership.
 */
export class ActiveRegions {
  readonly #regions = new Set<Region>();

  add(region: Region): void {
    this.#regions.add(region);
  }

  /**
   * The regions to examine now. TTL expiry, intent resolution and merge retries are ticked only for these, so any new
   * periodic work on an idle region needs a condition here.
   */
  take(): Region[] {
    const taken = [...this.#regions].filter(({ state }) => state !== "destroyed");
    this.#regions.clear();
    for (const region of taken) {
      const { sessions, expiries, mergeState, context } = region;
      const countsTime = expiries.earliest !== undefined || context.keyspaces.earliestLeaseEnd(region) < Infinity;
      if (
        sessions.bytes + sessions.keys.bytes > 0 ||
        mergeState !== undefined ||
        ((countsTime || !region.intents.isEmpty || mayHaveHistory(region)) && region.isLeader)
      )
        this.#regions.add(region);
    }
    return taken;
  }
}

/** If a proposal fails, its region is due again in a second. */
export function expireSessions(regions: readonly Region[], sessionMs: number, wallMs: number): void {
  for (const { region, idleMs, issuedBefore } of planExpiry(regions, sessionMs, wallMs)) {
    const command = { kind: CommandKind.CMD_EXPIRE_SESSIONS, step: idleMs, issuedAt: issuedBefore };
    execute(region, command).catch(() => undefined);
  }
  const holders = regions
    .filter(({ sessions }) => sessions.keys.bytes > 0)
    .map((of) => ({ of, isLeader: of.isLeader, time: of.time, sessions: of.sessions.keys }));
  for (const { region, maxBytes } of planKeyExpiry(holders))
    execute(region.of, { kind: CommandKind.CMD_EXPIRE_SESSIONS, idempotency: { maxBytes } }).catch(() => undefined);
}
