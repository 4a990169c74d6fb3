import assert from "node:assert/strict";
import { VirtualTime } from "@rhea/testkit";
import { MAX_WAIT_MS } from "./attempt-queue.js";
import { AttemptWindow } from "./attempt-window.js";

describe("the window of running attempts", () => {
  let time: VirtualTime;
  let window: AttemptWindow;

  beforeEach(() => {
    time = new VirtualTime();
    window = new AttemptWindow(time);
  });

  /** Ten attempts of the largest size. The map gains each as its wait ends. */
  async function flood(flow: string): Promise<Map<number, (() => void) | undefined>> {
    const ended = new Map<number, (() => void) | undefined>();
    for (let n = 0; n < 10; n++) void window.acquire(flow, 8_192).then((release) => ended.set(n, release));
    await time.settle();
    return ended;
  }

  it("starts a flow's attempts in arrival order as earlier ones end", async () => {
    const started = await flood("a");
    started.get(2)!();
    await time.settle();
    assert.deepEqual([...started.keys()], [0, 1, 2, 3, 4]);
  });

  it("leaves capacity for another flow, and gives it what the larger one frees", async () => {
    const [a, b] = [await flood("a"), await flood("b")];
    assert.deepEqual([a.size, b.size], [4, 2]);
    a.get(0)!();
    await time.settle();
    assert.deepEqual([a.size, b.size], [4, 3]);
  });

  it("runs fewer attempts while they are slow, and more once they are fast", async () => {
    const running: (() => void)[] = [];
    const counts = [];
    for (const ms of [4_000, 4_000, 100, 100, 100]) {
      for (let n = 0; n < 200; n++) void window.acquire("a", 1).then((release) => release && running.push(release));
      await time.settle();
      await time.advance(ms);
      counts.push(running.length);
      for (const release of running.splice(0)) release();
    }
    assert.deepEqual(counts, [64, 32, 16, 32, 64]);
  });

  it("refuses attempts that wait too long, and loses no capacity to them", async () => {
    const ended = await flood("a");
    await time.advance(MAX_WAIT_MS);
    assert.equal([...ended.values()].filter((release) => release === undefined).length, 6);
    for (const release of ended.values()) release?.();
    assert.equal((await flood("a")).size, 4);
  });
});
