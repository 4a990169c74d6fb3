import assert from "node:assert/strict";
import { AdmissionController } from "./controller.js";
import type { QueueName, Tenant } from "./tenant.js";

/** A store on which `busy` has made 1,000 calls a second for three seconds. */
function openStore({ waitRatio = 0.3, weight = 1 } = {}) {
  const cpu = { nowMs: 0, waitMs: 0, waitRatio };
  const timers = new Set<{ atMs: number; run: () => void }>();
  const setTimer = (delayMs: number, run: () => void) => {
    const timer = { atMs: cpu.nowMs + delayMs, run };
    timers.add(timer);
    return { cancel: () => void timers.delete(timer) };
  };
  const admission = new AdmissionController({
    clock: { monotonicMs: () => cpu.nowMs, wallMs: () => cpu.nowMs },
    scheduler: { setTimer, nextTurn: () => assert.fail("a paused job must not spin the event loop") },
    heapLimitBytes: Infinity,
    cpuWaitMs: () => cpu.waitMs,
  });
  const [busy, quiet] = [admission.tenant("keyspace", "busy"), admission.tenant("user", "quiet")];
  const pass = (ms: number, callers: Tenant[] = [busy]) => {
    for (let left = ms; left > 0; left--) {
      cpu.nowMs++;
      cpu.waitMs += cpu.waitRatio;
      for (const timer of timers) if (timer.atMs <= cpu.nowMs && timers.delete(timer)) timer.run();
      for (const caller of callers) caller.onCall(cpu.nowMs);
    }
  };
  /** How long a job waits after a call of `quiet`. */
  const delayOf = (tenant: Tenant, queue: QueueName = "calls") => {
    const beganMs = cpu.nowMs;
    let delayMs = Infinity;
    quiet.onCall(beganMs);
    tenant.run(() => ((delayMs = cpu.nowMs - beganMs), false), queue);
    pass(100);
    return delayMs;
  };
  busy.weight = weight;
  pass(3_000);
  return { admission, cpu, busy, quiet, pass, delayOf };
}

describe("the throttle", () => {
  it("pauses only the busy tenant, and reports for how long", () => {
    const { admission, busy, quiet, delayOf } = openStore();
    assert.deepEqual([delayOf(busy), delayOf(busy, "network"), delayOf(quiet)], [16, 16, 0]);
    assert.equal(admission.throttledMs, 3 * 16);
  });

  it("never pauses the high priority", () => {
    const { busy, delayOf } = openStore();
    assert.deepEqual([delayOf(busy, "apply"), delayOf(busy, "leases"), delayOf(busy, "started")], [0, 0, 0]);
  });

  it("acts only while the store waits for a core", () => {
    const { cpu, busy, pass, delayOf } = openStore();
    const delays = [0.05, 0.2, 0].map((ratio) => {
      cpu.waitRatio = ratio;
      pass(2_000);
      return delayOf(busy);
    });
    assert.deepEqual(delays, [0, 16, 0]);
  });

  it("allows a higher weight more calls", () => {
    const { busy, delayOf } = openStore({ weight: 4 });
    assert.equal(delayOf(busy), 0);
  });

  it("does not pause a tenant that has stopped calling", () => {
    const { busy, pass, delayOf } = openStore();
    pass(2_000, []);
    assert.equal(delayOf(busy, "bulk"), 0);
  });

  it("does not pause one busy tenant for another", () => {
    const { busy, quiet, pass, delayOf } = openStore();
    pass(2_000, [busy, quiet]);
    assert.equal(delayOf(busy), 0);
  });

  it("does not pause for a tenant whose few calls are expensive", () => {
    const { busy, quiet } = openStore();
    quiet.charge(300);
    quiet.onCall(3_000);
    assert.equal(busy.isPaused, false);
  });

  it("never pauses a lone tenant, also when it becomes quiet", () => {
    const { admission, pass } = openStore();
    pass(3_000, []);
    pass(1_000);
    assert.equal(admission.throttledMs, 0);
  });

  it("counts a late timer against the limit", () => {
    const { admission, cpu, busy, quiet, pass } = openStore();
    let pausedMs = 0;
    for (let iteration = 0; iteration < 200; iteration++) {
      quiet.onCall(cpu.nowMs);
      if (busy.isPaused) pausedMs += 50;
      cpu.nowMs += 49;
      cpu.waitMs += 20;
      pass(1, new Array<Tenant>(50).fill(busy));
    }
    assert.ok(pausedMs > 4_900 && pausedMs < 5_200, `${pausedMs} ms of 10,000`);
    assert.equal(admission.throttledMs, pausedMs);
  });

  it("limits pauses to half the time, and each to 150 ms", () => {
    const { admission, busy, pass } = openStore();
    let [pausedMs, runMs, longestMs] = [0, 0, 0];
    for (let ms = 0; ms < 10_000; ms++) {
      pass(1, [busy, admission.tenant("keyspace", `quiet-${ms % 100}`)]);
      pausedMs += Number(busy.isPaused);
      runMs = busy.isPaused ? runMs + 1 : 0;
      longestMs = Math.max(longestMs, runMs);
    }
    assert.ok(pausedMs > 4_900 && pausedMs <= 5_080, `${pausedMs} ms in all`);
    assert.ok(longestMs <= 150, `${longestMs} ms at once`);
  });

  it("does not extend a pause whose timer is overdue", () => {
    const { cpu, busy, quiet, delayOf } = openStore();
    quiet.onCall(cpu.nowMs);
    cpu.nowMs += 50;
    assert.equal(delayOf(busy), 1);
  });
});
