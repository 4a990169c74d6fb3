import { deepEqual, fail } from "node:assert/strict";
import type { Scheduler } from "./env.js";
import { scheduleLongStep } from "./long-step.js";

describe("long steps", () => {
  it("run in order, one in an iteration, also those that a step asks for and those after a pause", () => {
    const tasks: (() => void)[] = [];
    const scheduler: Scheduler = { nextTurn: (run) => tasks.push(run), setTimer: () => fail() };
    const turns: string[][] = [];
    const ask = (name: string, then?: () => void) =>
      scheduleLongStep(scheduler, () => {
        turns.at(-1)?.push(name);
        then?.();
      });
    const runAll = () => {
      while (tasks.length > 0) {
        turns.push([]);
        for (const task of tasks.splice(0)) task();
      }
    };
    ask("a", () => ask("c"));
    ask("b");
    runAll();
    ask("d");
    runAll();
    deepEqual(turns, [[], ["a"], ["b"], ["c"], [], [], ["d"], []]);
  });
});
