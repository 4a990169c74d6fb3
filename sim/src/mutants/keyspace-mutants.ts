/** Mutants in keyspaces. */
import type { TestedMutant } from "./mutant.js";

const KEYSPACE_WORLDS = ["sim/src/keyspaces/keyspace-world.test.ts", "keep every acknowledged write"] as const;

/** The few keyspace simulations of `npm run test:sim` must notice each. */
export const KEYSPACE_MUTANTS: readonly TestedMutant[] = [
  {
    name: "keyspaceReadsAtOnce",
    file: "store/src/keyspaces/region-group.ts",
    find: "return this.#region.requireNode().readIndex();",
    replace: "return Promise.resolve();",
    breaks: "a keyspace's replica answers a linearizable read with what it has",
    test: KEYSPACE_WORLDS,
  },
  {
    name: "keyspaceStoresHalfAnEntry",
    file: "store/src/keyspaces/region-group.ts",
    find: "this.#region.revision + 1));",
    replace: "this.#region.revision + 1)); this.#region.context.overlay.put(key, this.#pending.get(key));",
    breaks: "the engine gets a keyspace's rows before their entry is whole",
    test: KEYSPACE_WORLDS,
  },
  {
    name: "keyspaceOutlivesSnapshot",
    file: "store/src/region/snapshot-load.ts",
    find: "context.keyspaces.forget(region);",
    replace: "",
    breaks: "a keyspace keeps its index and its watchers when a snapshot replaces its rows",
    test: KEYSPACE_WORLDS,
  },
  {
    name: "keyspaceWatchStaysCutOff",
    file: "etcd/src/resume/watch-call.ts",
    find: "this.#registry.rewind(this.#responses.torn);",
    replace: "",
    breaks: "a watch falls silent when its replica is lost",
    test: KEYSPACE_WORLDS,
  },
  {
    name: "keyspaceForgetsBookmarks",
    file: "etcd/src/resume/watcher-registry.ts",
    find: "else if (isBookmark || isProgress) for",
    replace: "else if (isBookmark) return; else if (isProgress) for",
    breaks: "a quiet watcher goes on at another replica from its last event, which is compacted",
    test: KEYSPACE_WORLDS,
  },
];
