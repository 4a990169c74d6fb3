/** Mutants in consistent reads, atomic watches and versions, which short transaction simulations must catch. */
import type { Mutant } from "./mutant.js";

export const SNAPSHOT_MUTANTS: readonly Mutant[] = [
  {
    name: "readsNotValidated",
    file: "client/src/snapshots/parts.ts",
    find: "return parts.length <= 1 || areUnchanged(call, parts);",
    replace: "return true;",
    breaks: "a read sees each region at a moment of its own",
    profile: "short",
    caughtWithin: 30,
  },
  {
    name: "recentWritesIgnored",
    file: "store/src/region/snapshot-reads/recent-writes.ts",
    find: "const keys = valueKeysOf(rows);",
    replace: "const keys = [];",
    breaks: "a read is validated although its keys were written",
    profile: "short",
    caughtWithin: 30,
  },
  {
    name: "cutTrustsItsLocks",
    file: "store/src/snapshot-reads/cut-participant.ts",
    find: "lock.revision === region.revision && !isBlocked(region, lock.access)",
    replace: "true",
    breaks: "a cut includes what a new leader wrote after the lock was lost",
    profile: "short",
    caughtWithin: 200,
  },
  {
    name: "stampsIgnoreIntents",
    file: "store/src/region/reads.ts",
    find: "waitsForIntents(region, pending))",
    replace: "read.snapshot === null && waitsForIntents(region, pending))",
    breaks: "a consistent read misses the unresolved half of a committed transaction",
    profile: "short",
    caughtWithin: 30,
  },
  {
    name: "atomicWatchTakesNoCut",
    file: "client/src/watch/batch-reader.ts",
    find: "const end = await this.#takeCut();",
    replace: `const poll = (part) => this.#retry(part, () => this.#requests.poll(part, 0, WATCH_LIMITS.pageBytes));
      const pages = await Promise.all(this.#position.map(poll));
      const end = this.#position.map((part, at) => ({ ...part, from: pages[at].next ?? part.from }));`,
    breaks: "a batch ends wherever each region's changelog does, so a cache shows half a transaction",
    profile: "short",
    caughtWithin: 30,
  },
  {
    name: "versionAlwaysMatches",
    file: "store/src/region/transactions/operations.ts",
    find: "revisionOf?.(dataKey(check))",
    replace: "check.revision",
    breaks: "a write with an outdated version overwrites another",
    profile: "short",
    caughtWithin: 30,
  },
];
