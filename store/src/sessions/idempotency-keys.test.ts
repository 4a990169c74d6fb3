import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { isInRange, type KeyRange } from "@rhea/common";
import { Command, CommandKind, CommandResult, FEATURE_LEVEL, toBytes, type CommandInit } from "@rhea/proto";
import { decodeSession } from "../format/session-record.js";
import { KEY_LIFETIME_MS } from "./idempotency-keys.js";
import { LargeResults } from "./large-results.js";
import { RegionSessions } from "./region-sessions.js";

const LEFT = { start: "", end: "m" };
const RIGHT = { start: "m", end: "" };
const DONE = toBytes(CommandResult, { applied: true, revision: 7 });
const LARGE = Buffer.alloc(100_000);
const NOW = 1_800_000_000_000;
const HOUR_MS = 3_600_000;

function keyed(id: number, key = "a", init: CommandInit = {}, { fingerprint = 1, provisional = false } = {}): Command {
  const clientId = createHash("md5").update(String(id)).digest();
  const idempotency = { fingerprint: Buffer.alloc(8, fingerprint), provisional };
  const put = { kind: CommandKind.CMD_PUT, key: Buffer.from(key), clientId, issuedAt: NOW, idempotency };
  return Command.decode(toBytes(Command, { ...put, ...init }));
}

const range = (start: string, end: string): Command =>
  keyed(1, start, { kind: CommandKind.CMD_DELETE_RANGE, endKey: Buffer.from(end) });
const native = (id: number): Command => keyed(id, "a", { idempotency: null, seq: 1, issuedAt: NOW + id });

function record(
  sessions: RegionSessions,
  command: Command,
  { result = DONE, user = 1, at = 1_000, featureLevel = FEATURE_LEVEL } = {},
): boolean {
  return sessions.record(command, result, { featureLevel, user }, at);
}

function having(...commands: Command[]): RegionSessions {
  const sessions = new RegionSessions();
  for (const command of commands) record(sessions, command);
  return sessions;
}

function merged(left: RegionSessions, right: RegionSessions): RegionSessions {
  left.absorb(LEFT, { range: RIGHT, sessions: right, shiftMs: 0 }, 1_000);
  return left;
}

const rangesAt = (bounds: string): KeyRange[] =>
  ["", ...bounds.split("")].map((start, at) => ({ start, end: bounds.charAt(at) }));

/** The parent, then its children. */
function splitAt(sessions: RegionSessions, bounds: string, timestamp = 1_000, cache?: LargeResults): RegionSessions[] {
  const [own, ...children] = rangesAt(bounds);
  const entry = { featureLevel: FEATURE_LEVEL, timestamp };
  return [sessions, ...sessions.split(own!, children, entry, (...dropped) => cache?.put(...dropped))];
}

/** Stores what is dirty in `rows`, and loads those as a restart does. */
function reloaded(sessions: RegionSessions, rows = new Map<string, Buffer>()): RegionSessions {
  for (const [id, encode] of sessions.takeDirty()) {
    if (encode === undefined) rows.delete(id);
    else rows.set(id, encode());
  }
  const loaded = new RegionSessions();
  for (const id of [...rows.keys()].sort()) loaded.load(id, decodeSession(rows.get(id)!));
  return loaded;
}

const kinds = (sessions: RegionSessions, ...commands: Command[]) => commands.map((one) => sessions.lookup(one, 1).kind);
const sum = (numbers: number[]): number => numbers.reduce((a, b) => a + b);
const newCache = (): LargeResults => new LargeResults({ monotonicMs: () => 0, wallMs: () => 0 });
const SIXTEEN = "bcdefghijklmnopq";

describe("a region's idempotency keys", () => {
  it("know a result and a reuse, per user, also in a copy and after a restart", () => {
    const sessions = having(keyed(1));
    for (const one of [sessions, reloaded(sessions.copy()), reloaded(sessions)]) {
      assert.deepEqual(kinds(one, keyed(1), keyed(1, "b", {}, { fingerprint: 2 }), keyed(2)), [
        "duplicate",
        "reused",
        "new",
      ]);
      assert.equal(one.lookup(keyed(1), 2).kind, "new");
      assert.equal(one.keys.bytes, sessions.keys.bytes);
    }
  });

  it("keep nothing of a bare claim or a failed provisional command, and take a claim's result", () => {
    const sessions = having(keyed(1, "", { kind: CommandKind.CMD_CLAIM }));
    record(sessions, keyed(1, "a", {}, { provisional: true }), { result: toBytes(CommandResult, { revision: 7 }) });
    assert.equal(sessions.keys.bytes, 0);
    record(sessions, keyed(1, "z"));
    record(sessions, keyed(1, "", { kind: CommandKind.CMD_CLAIM, value: Buffer.from("new") }));
    assert.deepEqual(splitAt(sessions, "m")[1]!.lookup(keyed(1, "z"), 1), { kind: "duplicate", result: "new" });
  });

  it("are divided by a split: a transaction goes with its highest key, and a range deletion to each of its regions", () => {
    const entries = ["a", "z", "n"].map((key) => ({ key: Buffer.from(key) }));
    const all = [
      keyed(2),
      keyed(3, "m"),
      keyed(4, "", { kind: CommandKind.CMD_TRANSACTION, entries }),
      range("n", "u"),
    ];
    const [sessions, rows] = [having(...all), new Map<string, Buffer>()];
    reloaded(sessions, rows);
    const parts = splitAt(sessions, "mt").map((part, at) => reloaded(part, at === 0 ? rows : undefined));
    assert.deepEqual(
      parts.map((part) => kinds(part, ...all).join()),
      ["duplicate,new,new,new", "new,duplicate,new,duplicate", "new,new,duplicate,duplicate"],
    );
  });

  it("know which parts of a range were deleted, after a merge", () => {
    const asked = [range("a", "c"), range("m", "z"), range("a", "z")];
    const [half, whole] = [having(), having(range("m", "z"))].map((right) => merged(having(range("a", "m")), right));
    assert.deepEqual(kinds(half!, ...asked), ["duplicate", "new", "divided"]);
    assert.deepEqual(kinds(whole!, ...asked), ["duplicate", "duplicate", "duplicate"]);
  });

  it("keep apart two requests that used one key in different regions", () => {
    const [first, second] = [keyed(1), keyed(1, "z", {}, { fingerprint: 2 })];
    const sessions = merged(having(first), having(second));
    assert.deepEqual(kinds(sessions, first, second), ["duplicate", "expired"]);
    assert.deepEqual(kinds(splitAt(sessions, "m")[1]!, second), ["expired"]);
    const cache = newCache();
    cache.put(first, 1, DONE);
    assert.equal(cache.get(second, 1), undefined);
  });

  it("last by region time whatever their dates, and then leave nothing", () => {
    const dated = [-8, 0, 8].map((hours) => keyed(hours, "a", { issuedAt: NOW + hours * HOUR_MS }));
    const [sessions, rows] = [having(...dated), new Map<string, Buffer>()];
    sessions.keys.expire(999 + KEY_LIFETIME_MS);
    assert.deepEqual(kinds(reloaded(sessions, rows), ...dated), ["duplicate", "duplicate", "duplicate"]);
    sessions.keys.expire(1_000 + KEY_LIFETIME_MS);
    assert.deepEqual([reloaded(sessions, rows).keys.bytes, rows.size], [0, 0]);
  });

  it("lose large results before any key, and refuse an evicted key but no other of its date", () => {
    const sessions = new RegionSessions();
    for (let id = 0; id < 100; id++) record(sessions, keyed(id), { at: id });
    record(sessions, keyed(100), { result: LARGE });
    sessions.keys.expire(1_000, 50_000);
    assert.deepEqual(kinds(sessions, keyed(0), keyed(100)), ["duplicate", "applied"]);
    sessions.keys.expire(1_000, 10_000);
    assert.deepEqual(kinds(reloaded(sessions), keyed(0), keyed(99), keyed(-1)), ["expired", "duplicate", "new"]);
    sessions.keys.expire(1_000, 1);
    const later = keyed(-1, "a", { issuedAt: NOW + 1_000 });
    assert.deepEqual(kinds(sessions, keyed(99), keyed(-1), later), ["expired", "expired", "new"]);
    sessions.keys.expire(1_000 + KEY_LIFETIME_MS);
    assert.equal(sessions.keys.bytes, 0);
  });

  it("stay within their budgets, at the cost of the heaviest user @slow", () => {
    const [sessions, long] = [having(native(1)), "k".repeat(4_000)];
    record(sessions, keyed(-1), { user: 2, at: 0 });
    for (let id = 0; id < 400; id++) record(sessions, keyed(id), { result: LARGE, at: id });
    assert.deepEqual(kinds(sessions, keyed(0), keyed(399)), ["applied", "duplicate"]);
    for (let id = 400; id < 8_000; id++) record(sessions, keyed(id, long), { at: id });
    assert.ok(sessions.keys.bytes <= 24 << 20);
    assert.deepEqual(kinds(sessions, keyed(400), keyed(7_999), native(1)), ["expired", "duplicate", "duplicate"]);
    assert.equal(sessions.lookup(keyed(-1), 2).kind, "duplicate");
  });

  it("are never new again through evictions, splits and merges, and are stored alike with and without restarts", () => {
    const run = (restarts: boolean): Map<string, Buffer> => {
      const rows = new Map<string, Buffer>();
      const written: Command[] = [];
      let sessions = new RegionSessions();
      for (let id = 0; id < 300; id++) {
        const command = keyed(id, id % 3 ? "a" : "z", { issuedAt: NOW + ((id * 7_919) % 30_000) });
        written.push(command);
        record(sessions, command, { at: id >> 3, result: id % 7 ? DONE : Buffer.alloc(500) });
        if (id % 11 === 0) sessions.keys.expire(id >> 3, 9_000);
        if (id % 29 === 0) {
          const parts = splitAt(sessions, "m");
          for (const one of written) {
            const at = Number(isInRange(String(one.key), RIGHT.start, RIGHT.end));
            assert.notEqual(parts[at]!.lookup(one, 1).kind, "new");
          }
          merged(sessions, parts[1]!);
        }
        if (id % 13 === 0 && restarts) sessions = reloaded(sessions, rows);
      }
      reloaded(sessions, rows);
      return rows;
    };
    assert.deepEqual(run(true), run(false));
  });
});

describe("idempotency keys of level 12", () => {
  const OLD = { featureLevel: 12 };

  it("keep their results, leave no old row, and lose a watermark from a wrong clock", () => {
    const [sessions, rows] = [new RegionSessions(), new Map<string, Buffer>()];
    const ahead = keyed(2, "a", { issuedAt: NOW + 8 * HOUR_MS });
    for (const command of [keyed(3), range("a", "m")]) record(sessions, command, { ...OLD, at: 2_000 });
    record(sessions, keyed(4, "", { kind: CommandKind.CMD_CLAIM }), { ...OLD, at: 2_000 });
    const other = new RegionSessions();
    record(other, ahead, OLD);
    other.keys.expireClaimed(0, 2_000);
    reloaded(merged(sessions, other), rows);
    assert.deepEqual(kinds(sessions, keyed(5)), ["expired"]);
    assert.equal(sessions.keys.idleSince, -Infinity, "a leader proposes the entry that converts them");
    sessions.keys.migrate(FEATURE_LEVEL, 2_000);
    const restarted = reloaded(sessions, rows);
    assert.equal(restarted.keys.idleSince, 2_000);
    const asked = [keyed(3), range("b", "c"), keyed(4), keyed(5), ahead];
    assert.deepEqual(kinds(restarted, ...asked), ["duplicate", "duplicate", "new", "new", "expired"]);
    restarted.keys.expire(2_000 + KEY_LIFETIME_MS);
    assert.equal(restarted.keys.bytes, 0);
  });

  for (const [count, bytes, kind] of [
    [10, 10, "duplicate"],
    [150, 100_000, "applied"],
    [2_000, 10, "expired"],
  ] as const)
    it(`are not multiplied by a split: ${count} with results of ${bytes} bytes`, () => {
      const sessions = new RegionSessions();
      const dated = (id: number): Command => keyed(id, "a", { issuedAt: NOW + 100 * id });
      for (let id = 0; id < count; id++) record(sessions, dated(id), { ...OLD, result: Buffer.alloc(bytes) });
      sessions.keys.migrate(FEATURE_LEVEL, 1_000);
      const parts = splitAt(sessions, SIXTEEN);
      assert.ok(sum(parts.map(({ keys }) => keys.bytes)) < 2 << 20);
      for (const part of parts) assert.deepEqual(kinds(part, dated(1), dated(-1)), [kind, "new"]);
    });
});

describe("the sessions that a split copies", () => {
  it("lose the oldest large results, of which the recent ones stay in the store's cache", () => {
    const [sessions, cache] = [new RegionSessions(), newCache()];
    for (let id = 0; id < 100; id++) record(sessions, native(id), { result: LARGE, at: id * 1_000 });
    const [parent, ...children] = splitAt(sessions, SIXTEEN, 100_000, cache);
    assert.ok(sum(children.map(({ bytes }) => bytes)) < 5 << 20);
    assert.deepEqual(kinds(parent!, native(0)), ["duplicate"]);
    assert.deepEqual(kinds(reloaded(children[3]!), native(0), native(90), native(99)), [
      "applied",
      "applied",
      "duplicate",
    ]);
    assert.deepEqual([cache.get(native(0), 1), cache.get(native(90), 1)], [undefined, LARGE]);
  });

  it("lose the oldest idle sessions, whose retries are refused, and no active one @slow", () => {
    const sessions = new RegionSessions();
    for (let id = 0; id < 5_000; id++) record(sessions, native(id), { at: id < 4_000 ? id : 100_000 });
    const child = reloaded(splitAt(sessions, SIXTEEN, 100_000)[1]!);
    assert.ok(child.size < 1_500);
    assert.deepEqual(kinds(child, ...[0, 3_999, 4_000, 5_000].map(native)), [
      "expired",
      "duplicate",
      "duplicate",
      "new",
    ]);
  });
});
