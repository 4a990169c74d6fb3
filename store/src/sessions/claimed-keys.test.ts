import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { Command, CommandKind, CommandResult, toBytes, type CommandInit } from "@rhea/proto";
import { decodeSession } from "../format/session-record.js";
import { LargeResults } from "./large-results.js";
import { RegionSessions } from "./region-sessions.js";

const [LEFT, RIGHT] = [
  { start: "", end: "m" },
  { start: "m", end: "" },
];
const DONE = toBytes(CommandResult, { applied: true, revision: 7 });
const FAILED = toBytes(CommandResult, { revision: 7 });
const CLAIM = { kind: CommandKind.CMD_CLAIM };

function keyed(id: number, init: CommandInit = {}, { fingerprint = 1, provisional = false } = {}): Command {
  const clientId = createHash("md5").update(String(id)).digest();
  const idempotency = { fingerprint: Buffer.alloc(8, fingerprint), provisional };
  return Command.decode(toBytes(Command, { kind: CommandKind.CMD_PUT, clientId, issuedAt: 100, idempotency, ...init }));
}

const range = (start: string, end: string): Command =>
  keyed(1, { kind: CommandKind.CMD_DELETE_RANGE, key: Buffer.from(start), endKey: Buffer.from(end) });

const record = (sessions: RegionSessions, command: Command, result = DONE, user = 1): boolean =>
  sessions.record(command, result, { featureLevel: 12, user }, 1_000);

function having(...commands: Command[]): RegionSessions {
  const sessions = new RegionSessions();
  for (const command of commands) record(sessions, command);
  return sessions;
}

function merged(left: RegionSessions, right: RegionSessions): RegionSessions {
  left.absorb(LEFT, { range: RIGHT, sessions: right, shiftMs: 0 }, 1_000);
  return left;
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

describe("a region's idempotency keys at level 12", () => {
  it("know a claim, a result and a reuse, also after a split or a restart", () => {
    const sessions = having(keyed(1, CLAIM), keyed(2, CLAIM), keyed(2));
    for (const one of [sessions, reloaded(sessions.copy()), reloaded(sessions)]) {
      const asked = [keyed(1, CLAIM), keyed(1), keyed(2), keyed(1, CLAIM, { fingerprint: 2 }), keyed(3)];
      assert.deepEqual(kinds(one, ...asked), ["duplicate", "new", "duplicate", "reused", "new"]);
      assert.equal(one.keys.bytes, sessions.keys.bytes);
    }
  });

  it("are per user", () => assert.equal(having(keyed(1)).lookup(keyed(1), 2).kind, "new"));

  it("share no large result between users", () => {
    const results = new LargeResults({ monotonicMs: () => 0, wallMs: () => 0 });
    results.put(keyed(1), 1, DONE);
    assert.deepEqual([results.get(keyed(1), 1), results.get(keyed(1), 2)], [DONE, undefined]);
  });

  it("record a provisional command only if its condition held", () => {
    const [sessions, provisional] = [new RegionSessions(), keyed(1, {}, { provisional: true })];
    record(sessions, provisional, FAILED);
    assert.deepEqual(kinds(sessions, provisional), ["new"]);
    record(sessions, provisional, DONE);
    assert.deepEqual(kinds(sessions, provisional), ["duplicate"]);
  });

  it("know that a key was applied, and for which request, if its result is too large", () => {
    const sessions = new RegionSessions();
    assert.equal(record(sessions, keyed(1), Buffer.alloc(300_000)), false);
    assert.deepEqual(kinds(reloaded(sessions), keyed(1), keyed(1, {}, { fingerprint: 2 })), ["applied", "reused"]);
  });

  it("keep the result when its region merges with that of the claim, on either side", () => {
    for (const sessions of [
      merged(having(keyed(1, CLAIM)), having(keyed(1))),
      merged(having(keyed(1)), having(keyed(1, CLAIM))),
    ])
      assert.deepEqual(kinds(reloaded(sessions), keyed(1)), ["duplicate"]);
  });

  it("do not take a claim for proof that nothing was applied, after a merge with a region that dropped the result", () => {
    const right = having(keyed(1));
    right.keys.expireClaimed(0, 2_000);
    assert.deepEqual(kinds(merged(having(keyed(1, CLAIM)), right), keyed(1)), ["expired"]);
  });

  it("know which parts of a range were deleted, however regions divide it later", () => {
    const asked = [range("a", "c"), range("m", "z"), range("a", "z")];
    const [half, whole] = [having(), having(range("m", "z"))].map((right) => merged(having(range("a", "m")), right));
    assert.deepEqual(kinds(half!, ...asked), ["duplicate", "new", "divided"]);
    assert.deepEqual(kinds(whole!, ...asked), ["duplicate", "duplicate", "duplicate"]);
  });

  it("expire apart from the clients' sessions, leave no row of theirs, and are never new again", () => {
    const native = keyed(1, { idempotency: null, seq: 1 });
    const [sessions, rows] = [having(keyed(1), native), new Map<string, Buffer>()];
    reloaded(sessions, rows);
    sessions.keys.expireClaimed(500, 1_499);
    assert.deepEqual(kinds(sessions, keyed(1)), ["duplicate"]);
    sessions.keys.expireClaimed(500, 1_500);
    const restarted = reloaded(merged(sessions, having(keyed(2, { issuedAt: 900 }))), rows);
    restarted.keys.expireClaimed(500, 1_500);
    assert.deepEqual(kinds(restarted, keyed(1), keyed(3, { issuedAt: 901 }), native), ["expired", "new", "duplicate"]);
    assert.equal(reloaded(restarted, rows).keys.bytes, 0);
  });

  it("are stored alike with and without a restart, after a late key has evicted itself @slow", () => {
    const [steady, large, rows] = [new RegionSessions(), Buffer.alloc(100_000), new Map<string, Buffer>()];
    for (let id = 1; steady.keys.bytes + 101_000 < 16 << 20; id++)
      record(steady, keyed(id, { issuedAt: id * 600 }), large);
    record(steady, keyed(0), large);
    const [first, second] = [steady, reloaded(steady, rows)].map((sessions) => {
      const own = new Map(rows);
      record(sessions, keyed(-1, { issuedAt: 9_000_000 }));
      reloaded(sessions, own);
      return createHash("md5")
        .update(Buffer.concat([...own.values()]))
        .digest("hex");
    });
    assert.equal(first, second);
  });

  it("stay within 16 MiB by dropping the oldest keys of the heaviest user, and nothing else @slow", () => {
    const [native, ahead] = [keyed(1, { idempotency: null, seq: 1 }), keyed(-1, { issuedAt: 1_000_000 })];
    const sessions = having(native, ahead);
    record(sessions, keyed(-2), DONE, 2);
    const at = (id: number) => keyed(id, { issuedAt: id * 100 });
    for (let id = 0; id < 400; id++) record(sessions, at(id), Buffer.alloc(100_000));
    assert.ok(sessions.keys.bytes <= 16 << 20);
    assert.deepEqual(kinds(sessions, at(0), at(300), at(410)), ["expired", "duplicate", "new"]);
    assert.deepEqual(kinds(sessions, native, ahead), ["duplicate", "duplicate"]);
    assert.equal(sessions.lookup(keyed(-2), 2).kind, "duplicate");
  });
});
