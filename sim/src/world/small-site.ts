/** What lock, expiry and mixed worlds have in common: one PD and a few stores, for clients that the world brings. */
import { FEATURE_LEVEL, RaftMethods } from "@rhea/proto";
import { Clients, createSimAdmin } from "./clients.js";
import { ConsensusChecker } from "./consensus-checker.js";
import { createUntil } from "./progress.js";
import { SimPd, type PdSetting } from "./sim-pd.js";
import { SimStore, type StoreSetting } from "./sim-store.js";
import type { WorldReport } from "./sim-world.js";
import type { Site } from "./site.js";
import { outcomeOf, type Outcome, type Stage } from "./stage.js";
import { isConverged } from "./world-checks.js";

interface SmallSiteOptions {
  /** With a fourth store regions move, and travel in snapshots. */
  readonly storeCount: number;
  readonly raft: StoreSetting["raft"];
  readonly flags?: StoreSetting["flags"];
  readonly equip?: StoreSetting["equip"];
  readonly procedures?: StoreSetting["procedures"];
  readonly settings?: PdSetting["settings"];
  readonly awaitRestore?: PdSetting["awaitRestore"];
  readonly onEntries?: StoreSetting["onEntries"];
  /** Default 0: replicas are compared only when somebody asks. */
  readonly compareMs?: number;
  /** For each wait; default 90,000. */
  readonly limitMs?: number;
}

export interface SmallSite extends Site {
  /** PD's address. */
  readonly pd: readonly string[];
  /** Lets time pass until `missing` answers "". If it never does, `what` is the world's finding. */
  readonly until: (what: string, missing: () => string | Promise<string>) => Promise<void>;
  /** Ends all harm. */
  readonly heal: () => void;
  /** Closes the clients, kills all processes and reports. */
  readonly end: (
    clients: Pick<Outcome, "operations" | "completed"> & { close(): Promise<void> },
  ) => Promise<WorldReport>;
}

/** Resolves when the first region has its replicas, and every command may be used. */
export async function startSmallSite(stage: Stage, options: SmallSiteOptions): Promise<SmallSite> {
  const {
    storeCount,
    raft,
    flags,
    procedures = () => [],
    settings = {},
    limitMs = 90_000,
    onEntries,
    equip,
    compareMs = 0,
  } = options;
  const { net, walls } = stage;
  net.faults.unreliable = [RaftMethods.Messages.path];
  const member = new SimPd({ ...stage, settings, clusterId: 1, awaitRestore: options.awaitRestore }, 1);
  const pd = [member.address];
  const safety = new ConsensusChecker();
  const setting = { ...stage, safety, pd, raft, flags, procedures, compareMs, onEntries, equip };
  const stores = Array.from({ length: storeCount }, (_, i) => new SimStore(setting, `s${i + 1}`));
  const nobody = new Clients({ ...stage, pd, clientCount: 0, wanted: 0, pauseMs: 0 });
  const admin = createSimAdmin(stage, pd);
  const until = createUntil(stage.queue, stage.violations).bind(undefined, limitMs);
  for (const one of [member, ...stores]) one.start();
  await until("no first region with all its replicas", () =>
    stores.every(({ engine }) => engine?.featureLevel === FEATURE_LEVEL)
      ? isConverged(stores, "members")
      : "the feature level is not in force",
  );
  return {
    ...stage,
    focus: undefined,
    members: [member],
    stores: () => stores,
    admin,
    clients: nobody,
    pd,
    until,
    heal() {
      Object.assign(net.faults, { lossRatio: 0, duplicateRatio: 0, reorderRatio: 0 });
      walls.raze();
      for (const store of stores) store.heal();
    },
    async end(clients) {
      const report = { ...outcomeOf(stage, clients, setting.safety.checked), faults: { ...stage.counts } };
      await clients.close();
      admin.close();
      for (const one of [...stores, member]) one.kill();
      return report;
    },
  };
}
