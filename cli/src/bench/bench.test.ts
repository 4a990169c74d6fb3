import assert from "node:assert/strict";
import { setImmediate as nextTurn } from "node:timers/promises";
import { RheaError } from "@rhea/common";
import { Latencies } from "../load/index.js";
import { Keyboard, rheactl } from "../testing/command-run.js";
import { MapStore } from "../testing/map-store.js";
import type { BenchReport } from "./report.js";
import { keyChooser, kindAt } from "./workload.js";

describe("the choices of bench", () => {
  /** Counts the keys chosen for evenly spread random numbers. */
  const shares = (distribution: "uniform" | "zipfian", keys: number): number[] => {
    const draws = 100_000;
    let drawn = 0;
    const next = keyChooser(distribution, keys, () => (drawn++ + 0.5) / draws);
    const counts = Array<number>(keys).fill(0);
    while (drawn < draws) counts[next()]!++;
    assert.equal(counts.length, keys);
    return counts.map((count) => count / draws);
  };

  it("follow Zipf's law, also for very few keys", () => {
    for (const keys of [1, 2, 3, 1_000]) {
      const weights = Array.from({ length: keys }, (_, rank) => (rank + 1) ** -0.99);
      const sum = weights.reduce((a, b) => a + b);
      let gap = 0;
      for (const [rank, share] of shares("zipfian", keys).entries()) {
        gap += share - weights[rank]! / sum;
        assert.ok(Math.abs(gap) < 0.025, `${keys} keys, up to rank ${rank}: ${gap}`);
      }
    }
  });

  it("are even, or go round in order", () => {
    assert.deepEqual(shares("uniform", 4), [0.25, 0.25, 0.25, 0.25]);
    assert.deepEqual(Array.from({ length: 5 }, keyChooser("sequential", 3, Math.random)), [0, 1, 2, 0, 1]);
  });

  it("follow the mix", () => {
    const kinds = [0, 0.19, 0.2, 0.69, 0.71, 0.99].map((at) => kindAt({ put: 0.2, get: 0.5, scan: 0.3 }, at));
    assert.deepEqual(kinds, ["put", "put", "get", "get", "scan", "scan"]);
  });
});

describe("rheactl bench", () => {
  const OTHERS = ["team/", "team/rheactl-bench-", "team/rheactl-bench-0/1", "team/z"];
  let store: MapStore;
  let keyboard: Keyboard;
  const bench = (options: string, keys = 20) =>
    rheactl(`bench --prefix team/ --keys ${keys} --duration 600s -o json ${options}`, {
      connect: async () => store.client(),
      onInterrupt: keyboard.onInterrupt,
    });
  /** Presses Ctrl-C at that call; `serve` answers those after the keys are written. */
  const interruptAt = (calls: number, serve: MapStore["serve"] = (_, apply) => apply()) => {
    store.serve = (call, apply) => {
      if (store.calls === calls) keyboard.interrupt();
      return store.calls > 21 && call.name !== "deleteRange" ? serve(call, apply) : apply();
    };
  };
  const assertClean = async () => {
    for (let turn = 0; turn < 20; turn++) await nextTurn(); // for writes that were left under way
    assert.deepEqual([[...store.values.keys()], keyboard.listeners.size], [OTHERS, 0]);
  };

  beforeEach(() => {
    [store, keyboard] = [new MapStore(), new Keyboard()];
    for (const key of OTHERS) store.values.set(key, "theirs");
  });

  it("records each latency once", async () => {
    const real = Object.getOwnPropertyDescriptor(Latencies.prototype, "add") as { value: Latencies["add"] };
    let added = 0;
    Latencies.prototype.add = function (ms) {
      added++;
      real.value.call(this, ms);
    };
    interruptAt(100);
    const { out } = await bench("--mix put,get").finally(() => (Latencies.prototype.add = real.value));
    assert.equal(added, (JSON.parse(out) as BenchReport).total.succeeded);
  });

  it("stays under a prefix of its own, counts every call, and on Ctrl-C removes its keys after the last write", async () => {
    const seen: Record<string, number> = {};
    const keys = new Set<string>();
    interruptAt(600, async ({ name, key }, apply) => {
      seen[name] = (seen[name] ?? 0) + 1;
      keys.add(key);
      if (name === "put") for (let turn = 0; turn < 10; turn++) await nextTurn();
      return apply();
    });
    const { code, out } = await bench("--mix put=2,get,scan");
    const { calls, total, settings } = JSON.parse(out) as BenchReport;
    assert.equal(code, 130);
    assert.deepEqual(Object.fromEntries(calls.map(({ kind, succeeded }) => [kind, succeeded])), seen);
    assert.equal(
      total.histogram.reduce((sum, { count }) => sum + count, 0),
      store.calls - 22,
    );
    assert.match(settings.prefix, /^team\/rheactl-bench-[0-9a-f]{16}\/$/);
    assert.ok([...keys].every((key) => key.startsWith(settings.prefix)));
    await assertClean();
  });

  it("counts the time that a call of a fixed rate has waited for its start @slow", async () => {
    interruptAt(22 + 60, (_, apply) => {
      // Blocks the process, so the calls that fall due meanwhile start late, and are then answered at once.
      if (store.calls === 22) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200);
      return apply();
    });
    const { total } = JSON.parse((await bench("--rate 200 --mix get")).out) as BenchReport;
    const late = total.histogram.filter(({ belowMs }) => belowMs > 100).reduce((sum, { count }) => sum + count, 0);
    assert.ok(late >= 20, `${late} calls were late`);
  });

  it("goes on after a timeout, does not count it as done, and warns that the write may still arrive", async () => {
    const late = new RheaError("DEADLINE_EXCEEDED", "late", { details: { maybeApplied: true } });
    interruptAt(200, (_, apply) => (store.calls === 50 ? Promise.reject(late) : apply()));
    const { out, err } = await bench("--mix put");
    const { total, errors } = JSON.parse(out) as BenchReport;
    assert.deepEqual([total.succeeded, total.failed, errors], [store.calls - 3, 1, { DEADLINE_EXCEEDED: 1 }]);
    assert.match(err, /1 writes got no answer and may still arrive/);
  });

  it("leaves calls of a fixed rate out, and says so, rather than let them pile up", async () => {
    // Scans of up to 200 MB: two may wait at a time, and ten fall due each millisecond.
    const options = "--rate 10000 --mix put=999999999,scan=1 --value-size 100000 --scan-length 2000";
    let [open, most] = [0, 0];
    store.serve = async ({ name }) => {
      if (store.calls === 2_020) keyboard.interrupt();
      if (name !== "put" || store.calls <= 2_001) return [];
      most = Math.max(most, ++open);
      await nextTurn();
      return open--;
    };
    const { notSent } = JSON.parse((await bench(options, 2_000)).out) as BenchReport;
    assert.deepEqual([most, notSent > 0], [2, true]);
  });

  it("stops when a key that it wrote is gone, and removes the others", async () => {
    interruptAt(Infinity, ({ name }, apply) => (name === "get" && store.calls > 100 ? undefined : apply()));
    const { code, out, err } = await bench("--mix put,get");
    assert.deepEqual([code, out], [1, ""]);
    assert.match(err, /was written and is gone/);
    await assertClean();
  });

  it("names the command that removes its keys when it cannot", async () => {
    store.serve = ({ name }, apply) => {
      if (store.calls === 10) keyboard.interrupt();
      return name === "deleteRange" ? Promise.reject(new RheaError("UNAVAILABLE", "away")) : apply();
    };
    assert.match((await bench("--mix get")).err, /still there.*rheactl del --prefix team\/rheactl-bench-\w{16}\//);
  });

  it("refuses wrong options before it connects", async () => {
    const wrong = ["--mix get=0", "--mix got", "--mix get,get", "--mix put=x", "--keys 0", "--rate 1000001"];
    for (const options of [...wrong, "--value-size 1000000", "--keys 1 --value-size 1000000 --concurrency 1000"])
      assert.equal((await rheactl(`bench ${options}`)).code, 2, options);
  });
});
