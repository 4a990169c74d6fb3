/** Executes the startup plan: restarts the peers found on disk, and finishes removals that a crash interrupted. */
import { regionKey } from "../format/keys.js";
import type { PeerTable } from "../peers/peer-table.js";
import type { BackgroundTasks } from "./background-tasks.js";
import type { EngineParts } from "./engine-parts.js";
import { awaitingState } from "../peers/initial-region.js";
import type { StartupAction } from "../peers/startup-plan.js";
import type { PeerLifecycle } from "./peer-lifecycle.js";

interface Dependencies {
  readonly parts: EngineParts;
  readonly table: PeerTable;
  readonly tasks: BackgroundTasks;
  readonly lifecycle: PeerLifecycle;
}

export async function restorePeers(dependencies: Dependencies, plan: readonly StartupAction[]): Promise<void> {
  const { table, tasks } = dependencies;
  const starts: ((() => void) | undefined)[] = [];
  for (const recovery of plan) starts.push(await restorePeer(dependencies, recovery));
  // A peer that awaits its snapshot only reserves (claims) its range, and a crash can leave claims that overlap. A
  // claim yields to a live region, and to any other peer if it has not accepted a snapshot yet.
  const claims = [...table.regions.values()].filter(({ state }) => state === "awaiting");
  const lapsed = table.ranges.release(
    claims,
    (claim, { state }) => state === "live" || tasks.destroyer.isUninitialized(claim),
  );
  // These peers have written no rows, so destroying them must not clear the range.
  for (const claim of lapsed) claim.unfinished = undefined;
  for (const start of starts) start?.();
}

/**
 * Returns a function that starts the peer. Call it after all peers are registered, so that none takes another's range.
 */
async function restorePeer(
  { parts, table, tasks, lifecycle }: Dependencies,
  recovery: StartupAction,
): Promise<(() => void) | undefined> {
  const { logger } = parts.options.env;
  switch (recovery.kind) {
    case "start":
    case "startNewLog": {
      const region = lifecycle.register(recovery.stored);
      if (recovery.kind === "start") region.unfinished = recovery.unfinished ?? region.unfinished;
      return () => lifecycle.start(region, false, recovery.kind === "startNewLog");
    }
    case "await": {
      const { regionId, peerId } = recovery;
      // Without a record the claimed range is unknown: it is not in the index, and the snapshot is checked when it
      // comes.
      const unknown = { regionId, start: "", end: "", epoch: { confVer: 0, version: 0 }, peers: [] };
      const stored = recovery.stored ?? awaitingState(unknown, peerId);
      const hasClaim = recovery.stored !== undefined;
      const region = lifecycle.register(stored, hasClaim);
      if (hasClaim && parts.log.group(regionId)?.pendingInstall !== undefined) region.unfinished = "snapshot";
      return () => lifecycle.start(region, false, false);
    }
    case "finishDestroy":
      await tasks.destroyer.forget(
        lifecycle.register(recovery.stored),
        recovery.stored.record.awaitingSnapshot ? "installed" : "own",
      );
      return undefined;
    case "drop":
      parts.overlay.put(regionKey(recovery.stored.record.descriptor.regionId), undefined);
      return undefined;
    case "fault": {
      const { regionId, error } = recovery.group;
      logger.log("error", error.message, { regionId, code: error.code });
      if (recovery.markCorrupt) {
        await parts.log.append([{ kind: "condemned", groupId: regionId, reason: error.message }]);
      }
      if (recovery.stored === undefined) table.orphans.set(regionId, recovery.group);
      else lifecycle.register(recovery.stored).fault = error;
      return undefined;
    }
  }
}
