/**
 * The connections of `rheactl backup run` to its cluster. They are made on first use, so an agent can start before the
 * cluster does.
 */
import { cutSource, type ClusterMetadata, type CutSource } from "@rhea/backup";
import { RheaError } from "@rhea/common";
import { nodeClock, nodeRng, nodeScheduler } from "@rhea/common/env-node";
import { STANDBY_GATE } from "@rhea/proto";
import { grpcNet } from "@rhea/rpc";
import type { CommandContext } from "../commands/context.js";

export const RUNTIME = { clock: nodeClock, scheduler: nodeScheduler, rng: nodeRng };

export interface BackupSource {
  readonly cuts: CutSource & { close(): void };
  readonly readMetadata: () => Promise<ClusterMetadata | undefined>;
}

export async function openSource(context: CommandContext, signal: AbortSignal): Promise<BackupSource> {
  const { tls, dial } = await context.target();
  const admin = await context.admin();
  let last: ClusterMetadata | undefined;
  return {
    cuts: cutSource({ admin, env: { ...RUNTIME, net: grpcNet({ tls, dial }) } }),
    async readMetadata() {
      const { config, featureLevel, restore } = await admin.clusterInfo({ signal });
      // PD issues no timestamp, so points keep the last one.
      if (restore?.backup === STANDBY_GATE) return last && { ...last, config: config ?? {} };
      if (restore !== null)
        throw new RheaError("OPERATION_REFUSED", "the cluster is being restored: back it up once that has finished");
      const timeMs = Math.floor(nodeClock.wallMs());
      const timestamp = await (await context.client()).getTimestamp({ signal });
      return (last = { timeMs, featureLevel, config: config ?? {}, timestamp: String(timestamp) });
    },
  };
}
