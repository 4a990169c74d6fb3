/**
 * Digests of a region's replicated state at one applied index. Each part of the state has its own digest, so a mismatch
 * shows where replicas differ. Store-local state, such as the peer ID and size estimates, is excluded.
 */
import { createHash, type Hash } from "node:crypto";
import { RheaError, fromLatin1 } from "@rhea/common";
import type { RegionDigest as Digest } from "@rhea/proto";
import { decodeSession } from "../../format/session-record.js";
import { decodeEnvelope } from "../../format/value-envelope.js";
import type { KvEntry } from "../../kv/engine.js";
import { slicesOf, type PinnedState, type StoredState, type RowSection } from "../pinned-state.js";

/** The parts of the state, in the order in which differences are named. */
export const PARTS = ["values", "sequences", "locks", "sessions", "members", "counters"] as const;
/**
 * One of {@link PARTS}. `members`: range, epoch, peers, configuration, a merge in progress. `counters`: applied index,
 * its term, writes, region time, sequence floor.
 */
export type Part = (typeof PARTS)[number];

/** The digest format's version. Only digests of the same format are compared, so raise it with every change. */
const FORMAT = 1;

/** What one replica holds at `index`. */
export interface RegionDigest {
  readonly index: number;
  /** SHA-256 in hexadecimal digits. */
  readonly parts: Readonly<Record<Part, string>>;
  readonly rows: number;
  readonly bytes: number;
  /** The first row that fails its own checksum, with what is wrong; undefined if all are sound. */
  readonly damage: string | undefined;
}

const PART_OF = {
  d: "values",
  e: "values",
  h: "values",
  p: "values",
  s: "sequences",
  k: "locks",
  t: "values",
  v: "values",
  x: "values",
  sessions: "sessions",
} as const satisfies Record<RowSection, Part>;
/** Small rows are gathered up to this many bytes: a call of the hash costs more than they do. */
const GATHER_BYTES = 64 << 10;

/**
 * Reads and digests a state; `maybeYield` is awaited between slices. Rows that the engine cannot read are damage too;
 * other engine errors are thrown.
 */
export async function digestState(state: PinnedState, maybeYield: () => Promise<void>): Promise<RegionDigest> {
  const hashes = { values: new RowHash(), sequences: new RowHash(), locks: new RowHash(), sessions: new RowHash() };
  let rows = 0;
  let bytes = 0;
  let damage: string | undefined;
  try {
    for await (const { section, rows: slice } of slicesOf(state.snapshot, state)) {
      for (const row of slice) {
        hashes[PART_OF[section]].add(row);
        damage ??= damageOf(section, row);
        rows++;
        bytes += row.key.length + row.value.length;
      }
      await maybeYield();
    }
  } catch (thrown) {
    const error = RheaError.from(thrown);
    if (error.code !== "CORRUPTION") throw error;
    damage ??= error.message;
  }
  const parts = {
    values: hashes.values.end(),
    sequences: hashes.sequences.end(),
    locks: hashes.locks.end(),
    sessions: hashes.sessions.end(),
    members: hashText(membersOf(state)),
    counters: hashText(countersOf(state)),
  };
  return { index: state.applied.index, parts, rows, bytes, damage };
}

export function digestToProto(digest: RegionDigest): Digest {
  return { ...digest, format: FORMAT, damage: digest.damage ?? "" };
}

/** Decodes a digest; a text says why it cannot be compared with those of this build. */
export function digestFromProto({ format, index, parts, rows, bytes, damage }: Digest): RegionDigest | string {
  if (format !== FORMAT) return `its digest has format ${format}, not ${FORMAT}: upgrade all stores to one version`;
  const known = Object.fromEntries(PARTS.map((part) => [part, parts[part] ?? ""])) as RegionDigest["parts"];
  return { index, parts: known, rows, bytes, damage: damage === "" ? undefined : damage };
}

/** The parts in which two replicas differ. */
export function differences(a: RegionDigest, b: RegionDigest): readonly Part[] {
  return PARTS.filter((part) => a.parts[part] !== b.parts[part]);
}

function damageOf(section: RowSection, { key, value }: KvEntry): string | undefined {
  try {
    if (section === "sessions") decodeSession(value);
    else decodeEnvelope(key, value);
    return undefined;
  } catch (error) {
    return RheaError.from(error).message;
  }
}

/** Sorts the lists, because their order has no meaning and depends on each replica's history. */
function membersOf({ descriptor, confState, mergeState }: StoredState): unknown {
  const { regionId, start, end, epoch, peers } = descriptor;
  const { voters, learners, votersOutgoing, learnersNext, autoLeave } = confState;
  const sorted = (ids: readonly number[]): readonly number[] => ids.toSorted((a, b) => a - b);
  return [
    [regionId, start, end, epoch.confVer, epoch.version],
    peers.toSorted((a, b) => a.peerId - b.peerId).map(({ peerId, storeId, role }) => [peerId, storeId, role]),
    [voters, learners, votersOutgoing, learnersNext].map(sorted),
    autoLeave,
    // Only where there is one, so that builds without merges come to the same digests.
    ...(mergeState === undefined
      ? []
      : [mergeState.state, mergeState.attempt, mergeState.target.regionId, mergeState.source.regionId]),
  ];
}

const countersOf = ({
  applied: { index, term, revision, timestamp, sequenceFloor, historyClock },
  fence,
}: StoredState): unknown => [
  index,
  term,
  revision,
  timestamp,
  // Omitted when absent, so that all releases compute the same digest.
  ...(sequenceFloor === undefined ? [] : [sequenceFloor]),
  ...(historyClock === undefined
    ? []
    : [historyClock.timeMs, historyClock.skippedFromMs, historyClock.skippedUntilMs, historyClock.settledAtMs]),
  ...(fence === undefined ? [] : [fence.generation, fence.mode, fence.record]),
];

const hashText = (value: unknown): string => createHash("sha256").update(JSON.stringify(value)).digest("hex");

/** Hashes rows so that no two lists of rows look alike: each key and value is length-prefixed. */
class RowHash {
  readonly #hash: Hash = createHash("sha256");
  readonly #gathered = Buffer.allocUnsafe(GATHER_BYTES);
  #length = 0;

  add({ key, value }: KvEntry): void {
    const needed = 8 + key.length + value.length;
    if (this.#length + needed > GATHER_BYTES) this.#flush();
    if (needed > GATHER_BYTES) {
      const head = Buffer.allocUnsafe(8);
      head.writeUInt32LE(key.length, 0);
      head.writeUInt32LE(value.length, 4);
      this.#hash.update(head).update(fromLatin1(key)).update(value);
      return;
    }
    let at = this.#gathered.writeUInt32LE(key.length, this.#length);
    at = this.#gathered.writeUInt32LE(value.length, at);
    at += this.#gathered.write(key, at, "latin1");
    this.#gathered.set(value, at);
    this.#length = at + value.length;
  }

  end(): string {
    this.#flush();
    return this.#hash.digest("hex");
  }

  #flush(): void {
    this.#hash.update(this.#gathered.subarray(0, this.#length));
    this.#length = 0;
  }
}
