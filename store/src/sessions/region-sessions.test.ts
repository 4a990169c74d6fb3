import assert from "node:assert/strict";
import { Command, CommandKind, type CommandInit } from "@rhea/proto";
import { decodeSession } from "../format/session-record.js";
import { RegionSessions } from "./region-sessions.js";

const ORIGIN = { featureLevel: 12, user: 0 };
const RESULT = Buffer.from("done");
const [LEFT, RIGHT, ALL] = [
  { start: "", end: "m" },
  { start: "m", end: "" },
  { start: "", end: "" },
];

function command(init: CommandInit, client = 1): Command {
  const session = { clientId: Buffer.alloc(16, client), seq: 1, lowestOutstanding: 1, issuedAt: 100 };
  return Command.decode(Command.encode({ ...session, ...init }).finish());
}

const list = (seq: number, ...keys: string[]): Command =>
  command({ kind: CommandKind.CMD_PUT_LIST, seq, entries: keys.map((key) => ({ key: Buffer.from(key) })) });

function having(timestamp: number, ...commands: Command[]): RegionSessions {
  const sessions = new RegionSessions();
  for (const one of commands) sessions.record(one, RESULT, ORIGIN, timestamp);
  return sessions;
}

function merged(left: RegionSessions, right: RegionSessions, shiftMs = 0): RegionSessions {
  left.absorb(LEFT, { range: RIGHT, sessions: right, shiftMs }, 1_000);
  return left;
}

/** Stores what is dirty in `rows`, and loads those as a restart does. */
function reloaded(sessions: RegionSessions, rows = new Map<string, Buffer>()): RegionSessions {
  for (const [id, record] of sessions.takeDirty()) {
    if (record === undefined) rows.delete(id);
    else rows.set(id, record());
  }
  const loaded = new RegionSessions();
  for (const id of [...rows.keys()].sort()) loaded.load(id, decodeSession(rows.get(id)!));
  return loaded;
}

const kinds = (sessions: RegionSessions, ...commands: Command[]) => commands.map((one) => sessions.lookup(one).kind);

describe("the sessions of a merged region", () => {
  it("know a part of a list, or of a range, only for the keys of the side that applied it", () => {
    const range = (key: string, endKey: string) =>
      command({ kind: CommandKind.CMD_DELETE_RANGE, seq: 2, key: Buffer.from(key), endKey: Buffer.from(endKey) });
    const sessions = merged(having(900, list(1, "a")), having(900, range("m", "z")));
    for (const one of [sessions, sessions.copy(), reloaded(sessions)]) {
      const asked = [list(1, "a"), list(1, "m"), range("a", "m"), range("m", "z")];
      assert.deepEqual(kinds(one, ...asked), ["duplicate", "new", "new", "duplicate"]);
    }
  });

  it("remember a list over the boundary on both sides, for its parts after the next split", () => {
    const sessions = merged(having(900), having(900));
    sessions.record(list(1, "a", "n"), RESULT, ORIGIN, 1_000);
    assert.deepEqual(kinds(sessions.copy(), list(1, "a"), list(1, "n")), ["duplicate", "duplicate"]);
  });

  it("once united, never take one part of a list for another, and still know all else", () => {
    const put = command({ kind: CommandKind.CMD_PUT, seq: 2, key: Buffer.from("n") });
    const sessions = merged(having(900), having(900));
    for (const one of [list(1, "a"), put]) sessions.record(one, RESULT, ORIGIN, 1_900);
    sessions.expire(ALL, 500, 1_499);
    assert.equal(sessions.tableCount, 2);
    sessions.expire(ALL, 500, 2_000);
    sessions.record(list(3, "b"), RESULT, ORIGIN, 2_000);
    for (const one of [sessions, reloaded(sessions)]) {
      assert.equal(one.tableCount, 1);
      assert.deepEqual(kinds(one, list(1, "n"), list(3, "o"), put, list(4, "o")), [
        "divided",
        "divided",
        "duplicate",
        "new",
      ]);
      assert.deepEqual(one.lookup(list(3, "b")), { kind: "duplicate", result: "done" });
    }
  });

  it("once united, do not apply again what one side has forgotten of a client that the other still knows", () => {
    const put = (seq: number, key: string) => command({ kind: CommandKind.CMD_PUT, seq, key: Buffer.from(key) });
    const right = having(100, put(1, "n"));
    right.expire(RIGHT, 100, 900);
    const sessions = merged(having(900), right);
    sessions.record(put(2, "a"), RESULT, ORIGIN, 1_900);
    sessions.expire(ALL, 500, 2_000);
    assert.deepEqual([sessions.tableCount, ...kinds(sessions, put(1, "n"))], [1, "expired"]);
  });

  it("keep the time that they had left, whatever the source's clock said", () => {
    const sessions = merged(having(900), having(100, list(1, "n")), 800);
    sessions.expire(ALL, 500, 1_399);
    assert.equal(sessions.size, 1);
    sessions.expire(ALL, 500, 1_400);
    assert.equal(sessions.size, 0);
  });

  it("stay within 16 tables over many merges, leave no old row behind, and are the same after any restart @slow", () => {
    const rows = new Map<string, Buffer>();
    const key = (n: number): string => `k${String(n).padStart(2, "0")}`;
    const [steady, restarts] = [having(1), { sessions: having(1) }];
    for (let n = 1; n <= 40; n++) {
      const range = { start: key(n), end: key(n + 1) };
      const put = command({ kind: CommandKind.CMD_PUT, key: Buffer.from(key(n)) }, n);
      for (const sessions of [steady, restarts.sessions])
        sessions.absorb({ start: "", end: key(n) }, { range, sessions: having(n, put), shiftMs: 0 }, n);
      restarts.sessions = reloaded(restarts.sessions, rows);
      assert.deepEqual(kinds(restarts.sessions, put), ["duplicate"]);
    }
    const ofSteady = new Map<string, Buffer>();
    assert.deepEqual([reloaded(steady, ofSteady).tableCount, steady.size], [16, 40]);
    assert.deepEqual(rows, ofSteady);
  });
});
