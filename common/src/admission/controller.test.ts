import assert from "node:assert/strict";
import { AdmissionController } from "./controller.js";
import type { QueueName } from "./tenant.js";

const STEP_MS = 0.1;

describe("the admission controller", () => {
  let nowMs: number;
  let nextTurn: (() => void)[];
  let admission: AdmissionController;
  beforeEach(() => {
    [nowMs, nextTurn] = [0, []];
    admission = new AdmissionController({
      clock: { monotonicMs: () => nowMs, wallMs: () => nowMs },
      scheduler: { nextTurn: (run) => void nextTurn.push(run), setTimer: () => assert.fail("it must not idle") },
      heapLimitBytes: Infinity,
    });
  });

  const tenant = (name: string) => admission.tenant(name === "user" ? "user" : "keyspace", name);

  function turn(): void {
    for (const run of nextTurn.splice(0)) run();
  }

  /** Starts a job that never ends. */
  function busy(name: string, queue: QueueName = "long", chargeMs = 0) {
    const job = { ms: 0 };
    tenant(name).run(() => {
      nowMs += STEP_MS;
      job.ms += STEP_MS;
      tenant(name).charge(chargeMs);
      return true;
    }, queue);
    return job;
  }

  /** Each job's share of the next turns, in tenths. */
  function shares(jobs: { ms: number }[], otherWorkMs = 0): number[] {
    const beganMs = nowMs;
    for (const job of jobs) job.ms = 0;
    for (let count = 0; count < 200; count++) {
      nowMs += otherWorkMs;
      turn();
    }
    return jobs.map(({ ms }) => Math.round((10 * ms) / (nowMs - beganMs)));
  }

  it("shortens iterations for a second on request", () => {
    for (let i = 0; i < 20; i++) busy(`k${i}`, "apply");
    admission.shortenIterations();
    const lengths = [0, 1_000].map((waitMs) => {
      nowMs += waitMs;
      turn();
      const beganMs = nowMs;
      turn();
      return Math.round((nowMs - beganMs) / 12);
    });
    assert.deepEqual(lengths, [1, 4]);
  });

  it("gives a busy tenant all the time that a quiet one leaves", () => {
    tenant("quiet").run(() => false, "calls");
    assert.deepEqual(shares([busy("a")]), [10]);
  });

  it("shares time between users and keyspaces by weight, whatever they used before", () => {
    const first = busy("a");
    shares([first]);
    tenant("user").weight = 3;
    assert.deepEqual(shares([first, busy("b"), busy("user")]), [2, 2, 6]);
  });

  it("gives a tenant nothing for having more jobs", () => {
    for (let count = 0; count < 100; count++) busy("b");
    assert.deepEqual(shares([busy("a")]), [5]);
  });

  it("counts work outside the steps", () => {
    assert.deepEqual(shares([busy("a"), busy("b", "long", 3 * STEP_MS)]), [8, 2]);
  });

  it("shares a tenant's time among its queues", () => {
    for (let count = 0; count < 100; count++) busy("a", "bulk");
    assert.deepEqual(shares([busy("a")]), [2]);
  });

  it("runs an idle tenant's call within an iteration, ahead of a hundred busy tenants", () => {
    shares(Array.from({ length: 100 }, (_, at) => busy(`busy-${at}`)));
    let hasRun = false;
    tenant("quiet").run(() => !(hasRun = true), "calls");
    turn();
    assert.deepEqual([hasRun, tenant("quiet").queueDelayMs(), admission.queueDelayMs() > 100], [true, 0, true]);
  });

  for (const queue of ["apply", "leases"] as const)
    it(`puts ${queue} first without starving calls`, () => {
      assert.deepEqual(shares([busy("a", queue), busy("a")]), queue === "leases" ? [6, 4] : [9, 1]);
    });

  it("serves the neighbours of a tenant with a long apply", () => {
    assert.deepEqual(shares([busy("a", "apply"), busy("b"), busy("c")]), [5, 2, 2]);
  });

  it("serves the neighbours of a tenant with huge estimates", () => {
    assert.deepEqual(shares([busy("a", "apply", 10), busy("b")]), [8, 2]);
  });

  it("charges steps that are always slow in full", () => {
    for (const name of ["c", "d", "e"]) tenant(name).run(() => (nowMs += 4) > 0, "long");
    assert.deepEqual(shares([busy("a"), busy("b")]), [2, 2]);
  });

  it("does not hold a single pause of the process against a tenant", () => {
    shares(Array.from({ length: 100 }, (_, at) => busy(`busy-${at}`)));
    let hasRun = false;
    tenant("quiet").run(() => ((nowMs += 100), false), "calls");
    tenant("quiet").run(() => !(hasRun = true), "calls");
    turn();
    turn();
    assert.ok(hasRun);
  });

  it("keeps applying when other work makes iterations long", () => {
    assert.deepEqual(shares([busy("a", "apply")], 40), [4]);
  });

  it("knows for a second that a tenant has neighbours", () => {
    const job = (name: string) => (tenant(name).run(() => false, "calls"), tenant(name).hasNeighbours);
    assert.deepEqual([job("a"), job("user"), job("a"), job("a")], [false, true, true, true]);
    nowMs += 1_000;
    assert.equal(job("a"), false);
  });

  it("reads connections while a hundred tenants apply @slow", () => {
    shares(Array.from({ length: 100 }, (_, at) => busy(`busy-${at}`, "apply")));
    let reads = 0;
    for (let at = 0; at < 100; at++) tenant(`busy-${at}`).run(() => (reads++, false), "network");
    turn();
    assert.equal(reads, 100);
  });

  it("does not starve a tenant in debt behind many light ones", () => {
    const callFromAll = () => {
      for (let at = 0; at < 100; at++)
        if (tenant(`light-${at}`).jobCount === 0) tenant(`light-${at}`).run(() => ((nowMs += STEP_MS), false), "calls");
    };
    callFromAll();
    tenant("a").charge(100);
    const job = busy("a");
    while (job.ms === 0) {
      nowMs += 100;
      turn();
      callFromAll();
    }
    assert.ok(nowMs < 1_000, `it waited ${nowMs} ms`);
  });

  it("tolerates no burst while four tenants are overloaded", () => {
    const overload = (names: string[]) => {
      for (const endMs = nowMs + 1_500; nowMs < endMs; nowMs += 250)
        for (const name of names) tenant(name).shedder.observe(4_000);
    };
    const admits = (name: string, delayMs: number) => {
      const { shedder } = tenant(name);
      shedder.observe(delayMs);
      return shedder.tryBeginCall(true) && shedder.tryBeginCall(true);
    };
    overload(["a", "b", "c"]);
    assert.equal(admits("before", 500), true);
    overload(["a", "b", "c", "d"]);
    assert.deepEqual([admits("during", 500), admits("quiet", 300)], [false, true]);
    nowMs += 2_000;
    assert.equal(admits("after", 500), true);
  });
});
