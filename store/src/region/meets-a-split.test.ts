import assert from "node:assert/strict";
import { RheaError, fromLatin1 } from "@rhea/common";
import { FEATURE_LEVEL, MIN_LEVEL, Command, CommandKind, type CommandInit } from "@rhea/proto";
import { encodeEntry } from "../format/entry.js";
import type { RegionHandle } from "../base/api.js";
import { REGION, openAtLevel as open, settled } from "../testing/test-engine.js";
import type { VirtualEnv } from "../testing/virtual-env.js";

const CHILD = 20;
const CLIENT = Buffer.alloc(16, 1);

/** What a promise ends with: the error's code and details, or its value. */
async function outcome<T>(promise: Promise<T>): Promise<T | RheaError> {
  return promise.catch((error: unknown) => RheaError.from(error));
}

const put = (key: string): CommandInit => ({
  kind: CommandKind.CMD_PUT_IF_ABSENT,
  key: fromLatin1(key),
  value: fromLatin1("1"),
  clientId: CLIENT,
  seq: 1,
  lowestOutstanding: 1,
  issuedAt: 1,
});

/** Starts `late` so that it is checked before `early` is applied and proposed after it. */
async function meet<T>(env: VirtualEnv, early: () => Promise<void>, late: () => Promise<T>): Promise<T | RheaError> {
  const first = early();
  const second = new Promise<T>((resolve, reject) => {
    // `early` is proposed at the end of this turn and applied in the next one, before what is submitted now is
    // proposed.
    env.scheduler.nextTurn(() => void late().then(resolve, reject));
  });
  const answer = outcome(second);
  await settled(env, first);
  return settled(env, answer);
}

for (const featureLevel of [MIN_LEVEL, FEATURE_LEVEL]) {
  describe(`a command that meets a split (feature level ${featureLevel})`, () => {
    const split = (region: RegionHandle) => region.split(fromLatin1("m"), CHILD, [21]);

    it("is refused with the regions of now, and applied once by the new owner of its key", async () => {
      const { env, raft, engine, region, internal } = await open(featureLevel);
      const refusal = await meet(
        env,
        () => split(region),
        () => region.execute(put("x")),
      );
      assert.ok(refusal instanceof RheaError, "the parent took a key that it had given away");
      assert.equal(refusal.code, "EPOCH_NOT_MATCH");
      assert.deepEqual(refusal.details.currentRegions?.map(({ regionId }) => regionId).sort(), [REGION, CHILD]);
      assert.equal(region.getLocal(fromLatin1("a")), undefined);
      raft.setLeader(CHILD, true);
      const child = engine.region(CHILD);
      assert.ok(child);
      assert.equal((await settled(env, child.execute(put("x")))).applied, true);
      assert.equal(internal.sessions.size, 0, "a refused command is nothing that was done");
    });

    it("is refused too where others of its turn were checked after the split", async () => {
      const { env, region } = await open(featureLevel);
      let after: Promise<unknown> | undefined;
      const refusal = await meet(
        env,
        () => split(region),
        () => {
          // In the next turn the split is applied first, this comes second, and then both commands would be proposed.
          env.scheduler.nextTurn(() => {
            after = outcome(region.execute({ ...put("c"), seq: 2 }));
          });
          return region.execute(put("b"));
        },
      );
      assert.ok(refusal instanceof RheaError);
      assert.equal(refusal.code, "EPOCH_NOT_MATCH");
      await env.time.settle();
      assert.ok(after !== undefined && !((await after) instanceof RheaError));
    });
  });
}

describe("a split that meets a membership change", () => {
  it("is refused: its peer ids are for the members of before; a write of the same turn is not", async () => {
    const { env, raft, region } = await open(2);
    const peers = [
      { peerId: 11, storeId: 1, role: "voter" as const },
      { peerId: 12, storeId: 2, role: "learner" as const },
    ];
    const write = outcome(region.execute(put("x")));
    const split = outcome(region.split(fromLatin1("m"), CHILD, [21]));
    const [, learner] = peers;
    assert.ok(learner);
    raft.changeMembers(REGION, { action: "addLearner", peer: learner }, peers);
    const refusal = await settled(env, split);
    assert.ok(refusal instanceof RheaError);
    assert.equal(refusal.code, "EPOCH_NOT_MATCH");
    assert.ok(!((await settled(env, write)) instanceof RheaError));
  });
});

describe("an entry with a key that its region does not own", () => {
  /**
   * Applies `commands` in a region that ends at "m", as an entry of this level that a faulty proposer made; gives the
   * values there are.
   */
  async function apply(entryLevel: number, knownLevel: number, commands: readonly CommandInit[]): Promise<string[]> {
    const { env, kv, engine, region, internal } = await open(knownLevel, { limits: { rangeRows: 10 } });
    for (const key of ["a", "x"]) await settled(env, region.execute({ ...put(key), clientId: undefined }));
    await settled(env, region.split(fromLatin1("m"), CHILD, [21]));
    const { epoch } = region.descriptor;
    for (const command of commands) {
      const bytes = [Command.encode(command).finish()];
      const data = encodeEntry({ timestamp: 1, ...epoch, featureLevel: entryLevel, commands: bytes });
      internal.node?.apply({ data });
    }
    await env.time.settle();
    assert.deepEqual(engine.faults(), []);
    await settled(env, engine.close());
    return ["a", "b", "x", "y"].filter((key) => kv.get(`d${key}`) !== undefined);
  }
  const list = { kind: CommandKind.CMD_PUT_LIST, entries: ["b", "y"].map((key) => ({ key: fromLatin1(key) })) };
  const clear = { kind: CommandKind.CMD_DELETE_RANGE, key: fromLatin1("a"), endKey: fromLatin1("z") };

  it("is refused from level 2 on, and checked as before below it, whatever the replica itself knows", async () => {
    for (const known of [MIN_LEVEL, FEATURE_LEVEL]) {
      assert.deepEqual(await apply(1, known, [put("y")]), ["a", "x", "y"]);
      assert.deepEqual(await apply(2, known, [put("y")]), ["a", "x"]);
      assert.deepEqual(await apply(1, known, [list]), ["a", "b", "x", "y"]);
      assert.deepEqual(await apply(2, known, [list]), ["a", "x"]);
      assert.deepEqual(await apply(1, known, [clear]), []);
      assert.deepEqual(await apply(2, known, [clear]), ["a", "x"]);
    }
  });
});
