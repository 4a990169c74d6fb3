import { Durations, type ErrorCode } from "@rhea/common";
import { READ_NAMES, WRITE_NAMES } from "./operation-names.js";

const byKind = (names: ReadonlyMap<number, string>): ReadonlyMap<number, Durations> =>
  new Map([...names.keys()].map((kind) => [kind, new Durations()]));

/** What the engine counts for metrics, since the start. */
export class EngineCounters {
  entriesApplied = 0;
  commandsApplied = 0;
  readsServed = 0;
  /** Calls that arrived in packs, and those of them that were then handled one by one. */
  packedCalls = 0;
  unpackedCalls = 0;
  clientStreams = 0;
  electionsWon = 0;
  snapshotsApplied = 0;
  /** Times of clients' operations, by kind. The store's and administrators' own commands have none. */
  readonly writeTimes = byKind(WRITE_NAMES);
  readonly readTimes = byKind(READ_NAMES);
  readonly logSyncTimes = new Durations();
  readonly engineWriteTimes = new Durations();
  /** Error responses, by code. */
  readonly errors = new Map<ErrorCode, number>();

  countError(code: ErrorCode): void {
    this.errors.set(code, (this.errors.get(code) ?? 0) + 1);
  }
}
