/** One PD member of a world: the real process logic on a virtual disk, network and clock. */
import { DEFAULT_SETTINGS, startMember, type ClusterSettings, type RunningPd } from "@rhea/pd";
import { FEATURE_LEVEL } from "@rhea/proto";
import { openMemoryKv } from "@rhea/store";
import { createSimProcess, type ProcessSetting, type SimProcess } from "./sim-process.js";

/** A PD member that can be killed and started again. */
export type SimPd = SimProcess<RunningPd>;

/** Makes a member with an empty disk that is not started. `join`: addresses of members, none for the first. */
export function createSimPd(
  setting: ProcessSetting & {
    readonly settings: Partial<ClusterSettings>;
    /** Undefined: drawn by the first member. */
    readonly clusterId: number | undefined;
  },
  node: string,
  join: readonly string[],
): SimPd {
  return createSimProcess(setting, node, ({ env, onFatal }) =>
    startMember(
      {
        clusterId: setting.clusterId,
        name: node,
        address: `${node}:7400`,
        advertiseAddress: undefined,
        dataDir: "/pd",
        join,
        isExpected: false,
        version: "sim",
        featureLevel: FEATURE_LEVEL,
        settings: { ...DEFAULT_SETTINGS, ...setting.settings },
        raft: { tickMs: 50 },
      },
      {
        env,
        openKv: (directory) => openMemoryKv({ disk: env.disk, directory, rewriteBytes: 256 * 1024 }),
        openStatus: () => Promise.resolve({ address: `${node}:7401`, close: () => Promise.resolve() }),
        onFatal,
        onLogLevel: () => undefined,
      },
    ),
  );
}
