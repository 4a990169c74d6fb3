/** The connections of `rheactl backup run` to its cluster. They are made on first use, so an agent can start before the cluster does. */
import { cutSource, type ClusterMetadata, type CutSource, type CutSourceOptions } from "@rhea/backup";
import { RheaError } from "@rhea/common";
import { grpcNet, nodeClock, nodeRng, nodeScheduler } from "@rhea/common/env-node";
import type { CommandContext } from "../commands/context.js";

export const RUNTIME = { clock: nodeClock, scheduler: nodeScheduler, rng: nodeRng };

export interface BackupSource {
  readonly cuts: CutSource & { close(): void };
  readonly readMetadata: () => Promise<ClusterMetadata>;
}

function beingRestored(): RheaError {
  return new RheaError("OPERATION_REFUSED", "the cluster is being restored: back it up once that has finished");
}

export async function openSource(context: CommandContext, signal: AbortSignal): Promise<BackupSource> {
  const { tls, dial } = await context.target();
  const admin = await context.admin();
  let isRestoring = false;
  // The gate is read before the cut, so that a half-loaded cluster never becomes a restore point.
  const directory: CutSourceOptions["admin"] = {
    stores: (options) => admin.stores(options),
    async clusterInfo(options) {
      const info = await admin.clusterInfo(options);
      isRestoring = info.restore !== null;
      return info;
    },
  };
  const cuts = cutSource({ admin: directory, env: { ...RUNTIME, net: grpcNet({ tls, dial }) } });
  return {
    cuts: {
      async take() {
        const cut = await cuts.take(signal);
        if (!isRestoring) return cut;
        await cut.close();
        throw beingRestored();
      },
      close: () => cuts.close(),
    },
    async readMetadata() {
      const { config, featureLevel, restore } = await admin.clusterInfo({ signal });
      if (restore !== null) throw beingRestored();
      const timeMs = Math.floor(nodeClock.wallMs());
      const timestamp = await (await context.client()).getTimestamp({ signal });
      return { timeMs, featureLevel, config: config ?? {}, timestamp: String(timestamp) };
    },
  };
}
