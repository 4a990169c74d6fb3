import { strict as assert } from "node:assert";
import { silentLogger } from "@rhea/common";
import { TestDisk } from "@rhea/testkit";
import { FEATURE_LEVEL } from "@rhea/proto";
import { MemberRegistry } from "./member-registry.js";
import type { MemberView } from "./member.js";

const told = (incarnation: number, address: string, over: Partial<MemberView> = {}): MemberView => ({
  memberId: 5,
  name: "m5",
  address,
  incarnation,
  version: "1",
  featureLevel: FEATURE_LEVEL,
  state: "member",
  ...over,
});

describe("MemberRegistry", () => {
  it("prefers a member's later incarnation, and keeps an address that an entry omits", () => {
    const registry = new MemberRegistry(silentLogger);
    registry.learn([told(2, "new:1")]);
    registry.learn([told(1, "old:1")]);
    assert.equal(registry.resolve(5), "new:1");
    registry.learn([told(3, "")]);
    assert.equal(registry.resolve(5), "new:1");
    registry.learn([told(3, "newest:1")]);
    assert.equal(registry.resolve(5), "newest:1");
  });

  it("forgets no removal, whoever says otherwise later", () => {
    const registry = new MemberRegistry(silentLogger);
    registry.learn([told(4, "x:1")]);
    registry.learn([told(2, "x:1", { state: "removed" })]);
    assert.equal(registry.resolve(5), undefined);
    registry.learn([told(9, "y:1")]);
    assert.equal(registry.get(5)?.state, "removed");
  });

  it("knows everything again after a restart", async () => {
    const place = { disk: new TestDisk(), directory: "/pd" };
    const registry = new MemberRegistry(silentLogger, place);
    registry.learn([told(1, "x:1"), told(1, "y:1", { memberId: 6 })]);
    registry.learn([told(2, "z:1")]);
    await registry.flush();
    const next = new MemberRegistry(silentLogger, place);
    await next.load();
    assert.deepEqual([next.resolve(5), next.resolve(6)], ["z:1", "y:1"]);
  });

  for (const [what, word, expected] of [
    ["keeps raft's address over a word of the same start without it", told(2, "x:1"), "x:1001"],
    ["keeps raft's address over a word of a later start without it", told(3, "x:1"), "x:1001"],
    ["takes raft's new address", told(3, "x:1", { raftAddress: "x:7" }), "x:7"],
    ["drops raft's address of a member that moved", told(3, "y:1"), "y:1"],
  ] as const) {
    it(`${what}, in whichever order it hears`, () => {
      const record = told(2, "x:1", { raftAddress: "x:1001" });
      for (const words of [
        [record, word],
        [word, record],
      ]) {
        const registry = new MemberRegistry(silentLogger);
        registry.learn(words);
        assert.equal(registry.resolveRaft(5), expected);
      }
    });
  }
});
