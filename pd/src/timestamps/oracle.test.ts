import assert from "node:assert/strict";
import { mock } from "node:test";
import { RheaError, sleep } from "@rhea/common";
import { PdMethods, TIMESTAMP_LIMITS, type TimestampsResponse } from "@rhea/proto";
import { TestNet, VirtualTime } from "@rhea/testkit";
import { MemoryMetadata } from "../testing/memory-metadata.js";
import { TimestampOracle } from "./oracle.js";
import { HybridClock, type TimestampRange } from "./hybrid-clock.js";
import { serveTimestamps } from "./timestamp-stream.js";

const START_MS = 1_700_000_000_000;
const HOUR_MS = 3_600_000;
const MOST = TIMESTAMP_LIMITS.count;

const valueOf = ({ physicalMs, logical }: TimestampRange): bigint => (BigInt(physicalMs) << 18n) + BigInt(logical);

/**
 * Members on the same records, each of which believes that it leads. What one reads is as old as its last ReadIndex or
 * write.
 */
function makeGroup() {
  const time = new VirtualTime();
  const records = new Map<string, Uint8Array>();
  const shared = new MemoryMetadata(records);
  const member = (offsetMs = 0) => {
    let applied = new MemoryMetadata(new Map(records));
    const state = { offsetMs, windows: [] as number[], losesAnswer: false };
    const wallMs = () => START_MS + time.clock.monotonicMs() + state.offsetMs;
    const oracle = new TimestampOracle({
      clock: { wallMs, monotonicMs: () => time.clock.monotonicMs() },
      scheduler: time.scheduler,
      onWindow: (endMs) => state.windows.push(endMs),
      metadata: {
        async confirmLeadership() {
          applied = new MemoryMetadata(new Map(records));
          await sleep(time.scheduler, 1);
        },
        scan: (prefix) => applied.scan(prefix),
        async compareAndPut(key, expect, value) {
          await sleep(time.scheduler, 2);
          const isWritten = await shared.compareAndPut(key, expect, value);
          applied = new MemoryMetadata(new Map(records));
          if (state.losesAnswer) throw new RheaError("LEADER_NOT_AVAILABLE", "the outcome is unknown");
          return isWritten;
        },
      },
    });
    const take = (count = 1) => time.finish(oracle.take(count));
    return Object.assign(state, { oracle, take, wallMs, next: async () => valueOf(await take()) });
  };
  return { time, shared, member };
}

describe("the oracle of timestamps", () => {
  it("skips to a time within its current window", async () => {
    const { time, member } = makeGroup();
    const a = member();
    await a.take();
    const floorMs = a.windows[0]! - 1;
    await time.finish(a.oracle.skipTo(floorMs));
    assert((await a.take()).physicalMs >= floorMs);
  });

  it("stores no window that ends before the recorded one", async () => {
    const { shared, member } = makeGroup();
    await member().take();
    const { mock: bug } = mock.method(HybridClock.prototype, "windowEndMs", () => START_MS);
    const taking = member()
      .take()
      .finally(() => bug.restore());
    await assert.rejects(taking, { name: "InvariantError", message: /would become 1700000000000/ });
    assert.equal(shared.writes, 1);
  });

  it("follows the wall clock, and writes once per window and never while nobody asks", async () => {
    const { time, shared, member } = makeGroup();
    const a = member();
    for (let i = 0; i < 100; i++) {
      const { physicalMs } = await a.take();
      assert(physicalMs <= a.wallMs() && physicalMs > a.wallMs() - 50);
      assert(physicalMs < (a.windows.at(-1) ?? 0));
      await time.advance(50);
    }
    await time.advance(HOUR_MS);
    assert.equal(shared.writes, 2);
  });

  it("rejects a request while 65,536 are queued, and serves those @slow", async () => {
    const { time, member } = makeGroup();
    const { oracle, take } = member();
    const queued = Array.from({ length: 65_536 }, () => oracle.take(1));
    await assert.rejects(take(), { code: "SERVER_BUSY", message: /requests are waiting/ });
    await time.finish(Promise.all(queued));
    await take();
    assert.equal(oracle.counters.timestamps, 65_537);
  });

  it("confirms the requests of one event-loop iteration by one round, and gives each its own range", async () => {
    const { time, member } = makeGroup();
    const { oracle } = member();
    const firsts = (await time.finish(Promise.all([3, MOST, 1].map((count) => oracle.take(count))))).map(valueOf);
    assert.deepEqual(
      firsts.map((first) => Number(first - (firsts[0] ?? 0n))),
      [0, 3, 3 + MOST],
    );
    assert.deepEqual(oracle.counters, { timestamps: MOST + 4, rounds: 1 });
  });

  it("starts above the window of its predecessor, whatever its own clock says", async () => {
    const { member } = makeGroup();
    const a = member();
    await a.take();
    assert.equal((await member(-HOUR_MS).take()).physicalMs, a.windows[0]);
  });

  it("gives nothing from its window once another has taken over, though nobody has told it", async () => {
    const { member } = makeGroup();
    const [a, b] = [member(), member()];
    await a.take();
    const later = await b.next();
    assert((await a.next()) > later);
  });

  it("does not confirm a request by a round that began before it came", async () => {
    const { time, member } = makeGroup();
    const { oracle, take } = member();
    await take();
    const early = oracle.take(1);
    await time.advance(0.5);
    await time.finish(Promise.all([early, oracle.take(1)]));
    assert.equal(oracle.counters.rounds, 3);
  });

  it("lets one of two that open a window at once win", async () => {
    const { time, member } = makeGroup();
    const both = await time.finish(Promise.allSettled([member().oracle.take(1), member().oracle.take(1)]));
    assert.deepEqual(both.map(({ status }) => status).sort(), ["fulfilled", "rejected"]);
  });

  it("gives nothing from a window whose write has failed, and goes on if it was applied anyway", async () => {
    const { member } = makeGroup();
    const a = member();
    a.losesAnswer = true;
    await assert.rejects(a.take(), { code: "LEADER_NOT_AVAILABLE" });
    a.losesAnswer = false;
    assert((await a.take()).physicalMs >= START_MS + 3_000);
  });

  it("goes on at half speed after the clock has jumped back, until the clock has caught up", async () => {
    const { time, member } = makeGroup();
    const a = member();
    const before = (await a.take()).physicalMs;
    a.offsetMs = -10_000;
    await time.advance(10_000);
    assert(Math.abs((await a.take()).physicalMs - before - 5_000) < 50);
    await time.advance(11_000);
    assert(Math.abs((await a.take()).physicalMs - a.wallMs()) < 50);
  });

  it("records a window before it follows a clock that has jumped ahead", async () => {
    const { member } = makeGroup();
    const a = member();
    await a.take();
    a.offsetMs = HOUR_MS;
    const ahead = await a.next();
    assert((await member().next()) > ahead);
  });

  it("does not run away from the clock while leaders change every second", async () => {
    const { time, member } = makeGroup();
    for (let i = 0; i < 100; i++) {
      const leader = member();
      assert((await leader.take()).physicalMs <= leader.wallMs() + 3_000);
      await time.advance(1_000);
    }
  });

  it("lets no number of requests push time more than 10 ms ahead", async () => {
    const { time, member } = makeGroup();
    const { oracle, wallMs } = member();
    const leads = Array.from({ length: 2_000 }, async () => (await oracle.take(MOST)).physicalMs - wallMs());
    assert(Math.max(...(await time.finish(Promise.all(leads)))) <= 10);
    for (const count of [0, MOST + 1]) await assert.rejects(oracle.take(count), { code: "INVALID_ARGUMENT" });
  });

  it("is raised permanently by what a store remembers, and never lowered", async () => {
    const { time, member } = makeGroup();
    const a = member();
    await a.take();
    for (const endMs of [START_MS + HOUR_MS, START_MS, 2 ** 50]) await time.finish(member().oracle.raiseTo(endMs));
    assert.equal((await a.take()).physicalMs, START_MS + HOUR_MS);
  });

  it("gives and writes nothing once it is closed", async () => {
    const { time, shared, member } = makeGroup();
    const { oracle } = member();
    const refused = assert.rejects(oracle.take(1), { code: "NOT_LEADER" });
    await time.advance(0.5);
    oracle.close();
    await time.finish(refused);
    assert.equal(shared.writes, 0);
  });
});

describe("a stream of timestamps", () => {
  async function send(counts: readonly number[]) {
    const { time, member } = makeGroup();
    const { oracle } = member();
    const net = new TestNet(time, 0);
    const server = net.of("pd").createServer();
    server.stream(PdMethods.Timestamps, (one) => serveTimestamps(one, (r, isWanted) => oracle.take(r.count, isWanted)));
    await server.listen("pd:1");
    const stream = net.of("client").connect("pd:1").stream(PdMethods.Timestamps);
    const answers: TimestampsResponse[] = [];
    let code: string | undefined;
    stream.listen({
      onMessage: (answer) => answers.push(answer),
      onClose: (error) => (code = RheaError.from(error).code),
    });
    for (const count of counts) stream.send({ count });
    await time.advance(1_000);
    return { counts: answers.map(({ count }) => count), code, given: oracle.counters.timestamps };
  }

  it("answers in order, and ends at a request that is refused", async () => {
    assert.deepEqual(await send([5, 1, 7]), { counts: [5, 1, 7], code: undefined, given: 13 });
    assert.deepEqual(await send([0, 7]), { counts: [], code: "INVALID_ARGUMENT", given: 0 });
  });

  it("ends when too many requests are open, and takes nothing for them", async () => {
    assert.deepEqual(await send(new Array<number>(65).fill(MOST)), { counts: [], code: "SERVER_BUSY", given: 0 });
  });
});
