import assert from "node:assert/strict";
import type { Admin } from "@rhea/client";
import { RheaError, silentLogger } from "@rhea/common";
import { RESOURCES } from "../../../kube/index.js";
import { FRESH_POLL_MS } from "../../../plan/index.js";
import type { PdTarget } from "../deps.js";
import { ReconcilerState } from "../reconciler-state.js";
import { pollPd } from "./pd-connection.js";
import { containerWith, makeFixture, metadataOf } from "../testing/platform-fixture.js";

/** A PD whose pods run, and are ready or not. */
function makePd(ready: readonly boolean[] = [true]) {
  const fixture = makeFixture({ tls: { enabled: false } });
  const setPod = (ordinal: number, state: object) => {
    const conditions = [{ type: "Ready", status: ready[ordinal] === true ? "True" : "False" }];
    const status = { conditions, containerStatuses: [containerWith({ name: "pd", state })] };
    fixture.put(RESOURCES.pods, { metadata: metadataOf(`demo-pd-${ordinal}`), status });
  };
  for (const ordinal of ready.keys()) setPod(ordinal, { running: {} });
  let nowMs = 0;
  let failure: RheaError | undefined;
  /** Who was asked first over each connection. */
  const asked: string[] = [];
  const connectPd = ({ addresses }: PdTarget) => {
    asked.push(addresses[0]?.split(".", 1)[0] ?? "");
    const info = { bootstrapped: false, members: [], config: null };
    return {
      clusterInfo: () => (failure === undefined ? Promise.resolve(info) : Promise.reject(failure)),
      stores: () => Promise.resolve([]),
      operations: () => Promise.resolve([]),
      close: () => undefined,
    } as unknown as Admin;
  };
  const reconcilerState = new ReconcilerState("cluster-1");
  const clock = { monotonicMs: () => nowMs, wallMs: () => nowMs };
  return {
    setPod,
    asked,
    reconcilerState,
    /** Asks 100 ms later, while these stores have pods. Returns the age of the answer. */
    async ageWith(stores: readonly string[], error?: RheaError): Promise<number | undefined> {
      nowMs += 100;
      failure = error;
      const objects = fixture.objects();
      const pods = { ...objects.pods, store: new Map(stores.map((name) => [name, {}])) };
      const deps = { caches: fixture.caches, clock, connectPd, logger: silentLogger };
      return (await pollPd(deps, { ...objects, pods }, reconcilerState))?.ageMs;
    },
    /** Asks a second later; whoever is asked fails with `error`. Returns what is told of it. */
    async poll(error?: RheaError): Promise<string | undefined> {
      nowMs += 1_000;
      failure = error;
      await pollPd(
        { caches: fixture.caches, clock, connectPd, logger: silentLogger },
        fixture.objects(),
        reconcilerState,
      );
      return reconcilerState.pdError?.text;
    },
  };
}

const unavailable = (message: string) => new RheaError("UNAVAILABLE", message);

describe("the cached view of PD", () => {
  it("is used again for a moment, but not once a pod has gone: that may have registered before its end", async () => {
    const pd = makePd();
    assert.deepEqual([await pd.ageWith(["a"]), await pd.ageWith(["a"]), await pd.ageWith([])], [0, 100, 0]);
  });

  it("does not pass for a new one when a pod has gone and PD is silent", async () => {
    const pd = makePd();
    await pd.ageWith(["a"]);
    assert.equal(await pd.ageWith([], unavailable("down")), FRESH_POLL_MS);
  });
});

describe("the error of polling PD", () => {
  it("is told as code and words in one line, of which the time that ran out is none, and goes with an answer", async () => {
    const pd = makePd();
    const cause = unavailable("demo-pd-0:7400: no connection:\n  ECONNREFUSED");
    const outer = new RheaError("DEADLINE_EXCEEDED", "no answer within 1500 ms, 7 attempts", { cause });
    assert.equal(await pd.poll(outer), "UNAVAILABLE: demo-pd-0:7400: no connection: ECONNREFUSED");
    assert.equal(await pd.poll(), undefined);
  });

  it("keeps its words while only numbers change, and while members fail each in its own way", async () => {
    const pd = makePd();
    const first = await pd.poll(unavailable("demo-pd-0 (10.1.2.3): silent for 1.5 s"));
    for (let i = 1; i < 20; i++) {
      const other = i % 3 === 0 ? new RheaError("PD_NOT_LEADER", "no leader") : undefined;
      assert.equal(await pd.poll(other ?? unavailable(`demo-pd-${i} (10.1.22.${i}): silent for ${i} s`)), first);
    }
  });

  it("becomes another once the first has not been met for a while", async () => {
    const pd = makePd();
    await pd.poll(unavailable("refused"));
    const reported = new Set<string | undefined>();
    for (let i = 0; i < 30; i++) reported.add(await pd.poll(unavailable("certificate has expired")));
    assert.deepEqual([...reported], ["UNAVAILABLE: refused", "UNAVAILABLE: certificate has expired"]);
  });

  it("is cut where it is long, and not told of pods that do not run", async () => {
    const pd = makePd();
    const text = await pd.poll(unavailable("x".repeat(1_000)));
    assert.equal(text?.length, 200);
    pd.setPod(0, { waiting: {} });
    assert.equal(await pd.poll(unavailable("y")), undefined);
  });
});

describe("the member of PD that is asked", () => {
  it("is one whose pod is ready", async () => {
    const pd = makePd([false, true, true]);
    await pd.poll();
    assert.deepEqual(pd.asked, ["demo-pd-1"]);
  });

  it("is another one after each failure, so that one on a silent node keeps nobody from the others", async () => {
    const pd = makePd([true, true, true]);
    for (const error of [unavailable("silent"), unavailable("silent"), undefined]) await pd.poll(error);
    assert.deepEqual(pd.asked, ["demo-pd-0", "demo-pd-1", "demo-pd-2"]);
    assert.notEqual(pd.reconcilerState.view, undefined);
  });
});
