/**
 * Replays the writes in `fixtures`, each file recorded by the build of its feature level. PD's raft log holds commands
 * of the store, which has its own fixtures. These fix the keys and values in them, and what PD loads from those.
 */
import assert from "node:assert/strict";
import { readFileSync, readdirSync, writeFileSync } from "node:fs";
import { isDeepStrictEqual } from "node:util";
import { FEATURE_LEVEL } from "@rhea/proto";
import { READS, WRITES } from "../testing/record-writes.js";
import { MemoryMetadata } from "../testing/memory-metadata.js";
import { Records } from "./records.js";

const FOLDER = new URL("fixtures/", import.meta.url);

type Json = Readonly<Record<string, unknown>>;

/** One line of a fixture. */
interface RecordedWrite {
  readonly name: string;
  readonly result: unknown;
  /** The rows that changed, in base64; null: deleted. */
  readonly rows: Json;
  /** The parts of a new leader's state that changed. */
  readonly loaded: Json;
}

const read = (file: string): RecordedWrite[] =>
  readFileSync(new URL(file, FOLDER), "utf8")
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line) as RecordedWrite);

function changes(before: Json, after: Json): Json {
  const changed = Object.keys({ ...before, ...after }).filter((key) => !isDeepStrictEqual(before[key], after[key]));
  return Object.fromEntries(changed.map((key) => [key, after[key] ?? null]));
}

/** Drops the fields that `recorded` lacks, because a later build may load more. */
function restrictTo(recorded: unknown, value: unknown): unknown {
  if (!(recorded instanceof Object && value instanceof Object)) return value;
  if (Array.isArray(value)) return value.map((item, at) => restrictTo((recorded as unknown[])[at], item));
  return Object.fromEntries(
    Object.entries(recorded).map(([key, part]) => [key, restrictTo(part, (value as Json)[key])]),
  );
}

async function run(names: readonly string[]): Promise<RecordedWrite[]> {
  const disk = new Map<string, Uint8Array>();
  const records = new Records(new MemoryMetadata(disk));
  const observe = async () => {
    const state = await records.load(0);
    const loaded = JSON.parse(
      JSON.stringify({ ...state, pins: [...state.pins], guests: await records.guests() }),
    ) as Json;
    return {
      loaded,
      rows: Object.fromEntries([...disk].map(([key, value]) => [key, Buffer.from(value).toString("base64")])),
    };
  };
  const log: RecordedWrite[] = [];
  for (const name of names) {
    const before = await observe();
    const result = (await WRITES[name as keyof typeof WRITES](records)) ?? null;
    const { rows, loaded } = await observe();
    log.push({ name, result, rows: changes(before.rows, rows), loaded: changes(before.loaded, loaded) });
  }
  return log;
}

describe("recorded writes of PD", () => {
  before(async () => {
    if (process.env["RHEA_RECORD_FIXTURES"] !== "true") return;
    const lines = (await run(Object.keys(WRITES))).map((write) => `${JSON.stringify(write)}\n`);
    writeFileSync(new URL(`level-${FEATURE_LEVEL}.jsonl`, FOLDER), lines.join(""));
  });

  for (const file of readdirSync(FOLDER))
    it(`${file} stores the same bytes, and loads the same state`, async () => {
      const recorded = read(file);
      for (const [at, write] of (await run(recorded.map(({ name }) => name))).entries())
        assert.deepEqual({ ...write, loaded: restrictTo(recorded[at]?.loaded, write.loaded) }, recorded[at]);
    });

  it("have every kind of write", () => {
    const known = new Set([
      "constructor",
      ...READS,
      ...readdirSync(FOLDER)
        .flatMap(read)
        .map(({ name }) => name),
    ]);
    const missing = [...Object.getOwnPropertyNames(Records.prototype), ...Object.keys(WRITES)].filter(
      (name) => !known.has(name),
    );
    assert.deepEqual(missing, [], `add ${missing.join(", ")} to pd/src/testing/record-writes.ts, and record a fixture`);
  });
});
