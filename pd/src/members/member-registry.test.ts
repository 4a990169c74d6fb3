import { strict as assert } from "node:assert";
import { silentLogger } from "@rhea/common";
import { TestDisk } from "@rhea/testkit";
import { MemberBook } from "./member-registry.js";
import type { MemberView } from "./member.js";

const told = (incarnation: number, address: string, over: Partial<MemberView> = {}): MemberView => ({
  memberId: 5,
  name: "m5",
  address,
  incarnation,
  version: "1",
  featureLevel: 1,
  state: "member",
  ...over,
});

describe("MemberBook", () => {
  it("believes the word of a member's later start, and keeps an address over a word without one", () => {
    const book = new MemberBook(silentLogger);
    book.learn([told(2, "new:1")]);
    book.learn([told(1, "old:1")]);
    assert.equal(book.resolve(5), "new:1");
    book.learn([told(3, "")]);
    assert.equal(book.resolve(5), "new:1");
    book.learn([told(3, "newest:1")]);
    assert.equal(book.resolve(5), "newest:1");
  });

  it("forgets no removal, whoever says otherwise later", () => {
    const book = new MemberBook(silentLogger);
    book.learn([told(4, "x:1")]);
    book.learn([told(2, "x:1", { state: "removed" })]);
    assert.equal(book.resolve(5), undefined);
    book.learn([told(9, "y:1")]);
    assert.equal(book.get(5)?.state, "removed");
  });

  it("knows everything again after a restart", async () => {
    const place = { disk: new TestDisk(), directory: "/pd" };
    const book = new MemberBook(silentLogger, place);
    book.learn([told(1, "x:1"), told(1, "y:1", { memberId: 6 })]);
    book.learn([told(2, "z:1")]);
    await book.flush();
    const next = new MemberBook(silentLogger, place);
    await next.load();
    assert.deepEqual([next.resolve(5), next.resolve(6)], ["z:1", "y:1"]);
  });

  for (const [what, word, expected] of [
    ["keeps raft's address over a word of the same start without it", told(2, "x:1", { featureLevel: 3 }), "x:1001"],
    ["keeps raft's address over a word of a later start without it", told(3, "x:1", { featureLevel: 3 }), "x:1001"],
    ["takes raft's new address", told(3, "x:1", { featureLevel: 3, raftAddress: "x:7" }), "x:7"],
    ["drops raft's address of a member that moved", told(3, "y:1", { featureLevel: 3 }), "y:1"],
    ["drops raft's address of a member that went back to one port", told(3, "x:1", { featureLevel: 2 }), "x:1"],
  ] as const) {
    it(`${what}, in whichever order it hears`, () => {
      const record = told(2, "x:1", { featureLevel: 3, raftAddress: "x:1001" });
      for (const words of [
        [record, word],
        [word, record],
      ]) {
        const book = new MemberBook(silentLogger);
        book.learn(words);
        assert.equal(book.resolveRaft(5), expected);
      }
    });
  }
});
