/** Mutants (injected bugs) for the simulations of complete stores with PD. */
import { MERGE_MUTANTS } from "./merge-mutants.js";
import type { Mutant } from "./mutant.js";

const PROPOSALS = "store/src/region/proposals.ts";
const REGISTRATION = "store/src/pd-client/registration.ts";
const RECORDS_LOSS = "pd/src/service/metadata-loss.ts";

/** They are looked for in store simulations. */
export const STORE_MUTANTS: readonly Mutant[] = [
  {
    name: "writeMeetsSplit",
    file: PROPOSALS,
    find: "region.time.now(), this.#checkedFor, featureLevel",
    replace: "region.time.now(), region.descriptor.epoch, featureLevel",
    also: [
      {
        file: PROPOSALS,
        find: "if (this.#checkedFor.version !== this.#region.descriptor.epoch.version) {",
        replace: "if (this.#region === undefined) {",
      },
      {
        file: "store/src/region/apply/read-entry.ts",
        find: "outOfRangeKey: rulesAt(featureLevel).checksKeys ? keyOutOfRange(command, descriptor) : undefined,",
        replace: "outOfRangeKey: undefined,",
      },
    ],
    breaks: "a command that was checked before a split is applied by the region that no longer owns its key",
    profile: "splits",
    caughtWithin: 30,
  },
  {
    name: "olderDiskTakesPart",
    file: "raft/src/stale-disk/stale-disk-check.ts",
    find: `return this.#isRecorded && (this.#state === "open" || this.#decide(groupId).kind === "admitted");`,
    replace: "return groupId > 0;",
    also: [
      {
        file: "raft/src/node/host.ts",
        find: "new Handshaker(local, staleDiskCheck?.lives, options.storeName)",
        replace: "new Handshaker(local)",
      },
    ],
    breaks: "a restarted store votes before anybody who would know has said that its disk is no older image",
    profile: "oldDisks",
    caughtWithin: 20,
  },
  {
    name: "pdVouchesForCopy",
    file: "raft/src/identity/incarnation-registry.ts",
    find: "bornMs !== file.bornMs",
    replace: "bornMs < 0",
    breaks: "copied files take part on the word of PD and a store that were both away",
    profile: "copiedDisks",
    caughtWithin: 40,
  },
  {
    name: "emptyPdBegins",
    file: REGISTRATION,
    find: "store, hasHistory: engine.hasHistory(), logEnd }",
    replace: "store, hasHistory: false, logEnd }",
    also: [
      {
        file: REGISTRATION,
        find: "if (!engine.hasHistory()) {\n    if (info.bootstrapped",
        replace: "if (engine.storeId > 0) {\n    if (info.bootstrapped",
      },
      { file: REGISTRATION, find: "if (await hasBootstrapMarker(options)) return;", replace: "" },
      { file: REGISTRATION, find: "if (won && !engine.hasHistory())", replace: "if (won)" },
      {
        file: RECORDS_LOSS,
        find: `if (classification.kind === "lost") {`,
        replace: "if (classification === undefined) {",
      },
      {
        file: RECORDS_LOSS,
        find: "if (evidence === undefined) return false;",
        replace: "if (storeId > 0) return false;",
      },
      {
        file: "store/src/engine/peer-lifecycle.ts",
        find: "if (owner !== undefined) {",
        replace: "if (owner === null) {",
      },
    ],
    breaks: "a PD that has lost its records begins anew, and stores with data make a first region for it",
    profile: "emptyPd",
    caughtWithin: 10,
  },
  {
    name: "oneClusterId",
    file: "common/src/cluster-id.ts",
    find: "return Math.max(2, bytes.readUIntBE(0, 6) * 32 + (bytes.readUInt8(6) & 31));",
    replace: "return bytes.length > 0 ? 1 : 2;",
    breaks: "every cluster has the same id, so that two on the same addresses take each other for themselves",
    profile: "twoClusters",
    caughtWithin: 10,
  },
  ...MERGE_MUTANTS,
];
