import assert from "node:assert/strict";
import { EventQueue } from "./event-queue.js";
import { createProcessTime, type ProcessLoad, type ProcessTime } from "./process-time.js";
import { createRandom } from "./random.js";

const LONG_TURNS: ProcessLoad = { longIterationRatio: 1, iterationMs: 2, stallRatio: 0, stallMs: 0 };

/** Runs `plan` with a process of each seed and gives what each did, as one word per seed. */
async function outcomes(
  load: ProcessLoad | undefined,
  plan: (process: ProcessTime, queue: EventQueue, say: (word: string) => () => void) => void,
): Promise<Set<string>> {
  const found = new Set<string>();
  for (let seed = 1; seed <= 60; seed++) {
    const queue = new EventQueue();
    const process = createProcessTime(queue, createRandom(seed), {
      rate: 1,
      wallOffsetMs: 0,
      ...(load === undefined ? {} : { load }),
    });
    const words: string[] = [];
    plan(process, queue, (word) => () => void words.push(word));
    await queue.runUntil(1_000);
    found.add(words.join(" "));
  }
  return found;
}

describe("the time of a process", () => {
  it("ends with it, and waits while it is paused", async () => {
    const queue = new EventQueue();
    const random = createRandom(1);
    const seen: string[] = [];
    const dead = createProcessTime(queue, random, { rate: 1, wallOffsetMs: 0 });
    const slow = createProcessTime(queue, random, { rate: 1, wallOffsetMs: 0 });
    dead.scheduler.setTimer(5, () => seen.push("dead"));
    slow.scheduler.setTimer(5, () => seen.push(`slow at ${String(queue.nowMs)}`));
    dead.kill();
    slow.pause(50);
    dead.arrive({}, () => seen.push("dead"));
    slow.arrive({}, () => seen.push(`message at ${String(queue.nowMs)}`));
    await queue.runUntil(100);
    assert.deepEqual(seen.toSorted(), ["message at 50", "slow at 50"]);
  });

  it("lets more arrive before the tasks of a long iteration run, and no timer", async () => {
    const found = await outcomes(LONG_TURNS, (process, queue, say) => {
      queue.plan(1, () => {
        process.arrive({}, () => {
          process.scheduler.nextTurn(say("task"));
        });
      });
      queue.plan(2, () => {
        process.arrive({}, say("message"));
      });
      process.scheduler.setTimer(1.01, say("timer"));
    });
    assert.deepEqual([...found].toSorted(), ["message task timer", "task timer message"]);
  });

  it("wakes to all that is due at once in an order of the seed, that of each stream kept", async () => {
    const found = await outcomes(undefined, (process, queue, say) => {
      const [stream, other] = [{}, {}];
      process.pause(50);
      for (const [source, word] of [
        [stream, "1"],
        [stream, "2"],
        [other, "a"],
      ] as const)
        queue.plan(5, () => {
          process.arrive(source, say(word));
        });
      process.scheduler.setTimer(10, say("timer"));
    });
    const [first, second] = [["1 2 a", "1 a 2", "a 1 2"], "timer"] as const;
    assert.deepEqual(
      [...found].toSorted(),
      first.flatMap((some) => [`${some} ${second}`, `${second} ${some}`]).toSorted(),
    );
  });

  it("runs the tasks of an iteration in any order, each once", async () => {
    const found = await outcomes(undefined, (process, _queue, say) => {
      process.scheduler.nextTurn(say("a"));
      process.scheduler.nextTurn(say("b"));
    });
    assert.deepEqual([...found].toSorted(), ["a b", "b a"]);
  });
});
