import assert from "node:assert/strict";
import { AdmissionController } from "@rhea/common/admission";
import { VirtualTime, createRandom, type SimRandom } from "@rhea/testkit";
import type { Version } from "../state/key-index.js";
import { Backlog } from "./backlog.js";
import { Reply, ReplyReader } from "./reply.js";

const varint = (value: number): number[] =>
  value < 128 ? [value] : [(value % 128) + 128, ...varint(Math.floor(value / 128))];
const rowOf = ({ size, sub }: Pick<Version, "size" | "sub">): Buffer => Buffer.alloc(size, sub);

/** A reply, and its bytes as protobuf defines them. */
function randomReply(random: SimRandom, depth: number): [Reply, Buffer] {
  const [reply, bytes] = [new Reply(), [] as Uint8Array[]];
  for (let fields = random.int(12); fields > 0; fields--) {
    const [field, kind] = [random.pick([1, 15, 16, 64]), random.int(depth > 0 ? 4 : 3)];
    if (kind === 0) {
      const value = random.pick([0, 1, 127, 128, 2 ** 32, Number.MAX_SAFE_INTEGER]);
      reply.number(field, value);
      if (value > 0) bytes.push(Uint8Array.from([...varint(8 * field), ...varint(value)]));
      continue;
    }
    const version = {
      size: Math.max(0, random.pick([0, 0, 128, 8_192, 16_384]) + random.between(-12, 4)),
      sub: random.int(256),
    } as Version;
    const [part, own] =
      kind === 3 ? randomReply(random, depth - 1) : [kind === 1 ? version : rowOf(version), rowOf(version)];
    reply.field(field, part);
    bytes.push(Uint8Array.from([...varint(8 * field + 2), ...varint(own.length)]), own);
  }
  return [reply, Buffer.concat(bytes)];
}

describe("a reply", () => {
  it("leaves in pieces that are together its protobuf message behind gRPC's prefix @slow", () => {
    const random = createRandom(Number(process.env["RHEA_TEST_SEED"]));
    for (let round = 0; round < 500; round++) {
      const [reply, due] = randomReply(random, 2);
      const pieces = [];
      for (const reader = new ReplyReader(reply, rowOf); !reader.isDone;) pieces.push(reader.next());
      const sent = Buffer.concat(pieces);
      assert.deepEqual([sent[0], sent.readUInt32BE(1)], [0, due.length]);
      assert.ok(sent.subarray(5).equals(due));
    }
  });

  it("reads no row ahead, which a hostile caller would leave in memory", () => {
    let reads = 0;
    const reader = new ReplyReader(new Reply().field(1, { size: 1 << 20 } as Version), (one) => (reads++, rowOf(one)));
    reader.next();
    assert.equal(reads, 0);
    assert.deepEqual([reader.next().length, reads], [1 << 20, 1]);
  });

  it("is too large once it, or a part of it, is longer than gRPC allows or outgrows its memory", () => {
    const gibibyte = { size: 2 ** 30 } as Version;
    const inner = new Reply().field(1, gibibyte);
    assert.equal(inner.isTooLarge, false);
    assert.equal(new Reply().field(1, inner.field(1, gibibyte)).isTooLarge, true);
    assert.equal(new Reply(1_000).field(1, Buffer.alloc(500)).inner().field(1, Buffer.alloc(500)).isTooLarge, true);
  });
});

describe("a keyspace's backlog", () => {
  it("lets lists wait while it is full, and gives up only on callers who read nothing, until there is room", async () => {
    const { clock, scheduler } = new VirtualTime();
    const backlog = new Backlog(
      new AdmissionController({ clock, scheduler, heapLimitBytes: Infinity }).tenant("keyspace", "a").budgets.responses,
    );
    const [weight, lost] = [12 << 20, [] as string[]];
    const join = (name: string) => {
      const call = {
        hasProgressed: () => name === "slow",
        abort: () => {
          lost.push(name);
          backlog.remove(call, weight, true);
        },
      };
      backlog.add(call, weight);
    };
    for (const name of ["slow", "stuck"]) join(name);
    backlog.tick(5_000);
    join("stuck too");
    const turn = backlog.acquireRangeSlot();
    assert.deepEqual([turn instanceof Promise, lost], [true, []]);
    backlog.tick(10_000);
    await turn;
    assert.deepEqual(lost, ["stuck"]);
  });
});
