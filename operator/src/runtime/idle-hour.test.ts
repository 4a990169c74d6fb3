import assert from "node:assert/strict";
import { silentLogger, type Scheduler } from "@rhea/common";
import { createRandom, VirtualTime } from "@rhea/testkit";
import { Informer, RESOURCES, delay, type KubeClient, type KubeObject } from "../kube/index.js";
import { createController } from "./controller.js";
import { EventRecorder } from "./event-recorder.js";
import { Expectations } from "./expectations.js";
import { WorkQueue } from "./work-queue.js";

const HOUR_MS = 3_600_000;

/** An API server where nothing happens: a bookmark a minute, and an end when the client asked for it. */
function idleApiServer(scheduler: Scheduler) {
  let version = 100;
  const calls = { lists: 0, watches: 0, writes: 0 };
  const write = async (): Promise<never> => {
    calls.writes += 1;
    throw new Error("no write is due");
  };
  const client: Pick<KubeClient, "list" | "watch" | "create" | "mergePatch" | "apply"> = {
    async list(resource) {
      calls.lists += 1;
      const item = { metadata: { namespace: "ns", name: "demo", uid: resource.plural, resourceVersion: "90" } };
      return { items: [item as never], resourceVersion: String(version) };
    },
    async *watch(_resource, { timeoutSeconds, signal = assert.fail("it could not be closed") }) {
      calls.watches += 1;
      for (let left = timeoutSeconds; left > 0 && !signal.aborted; left -= 60) {
        await delay(scheduler, Math.min(60, left) * 1_000, signal);
        version += 1;
        yield { type: "BOOKMARK", object: { metadata: { resourceVersion: String(version) } } as never };
      }
    },
    create: write,
    mergePatch: write,
    apply: write,
  };
  return { client, calls };
}

describe("an idle hour", () => {
  it("makes no write, one list per kind, and a watch per kind every five to ten minutes", async () => {
    const time = new VirtualTime();
    const { client, calls } = idleApiServer(time.scheduler);
    const env = { client, clock: time.clock, scheduler: time.scheduler, rng: createRandom(1), logger: silentLogger };
    const queue = new WorkQueue(env);
    const kinds = [RESOURCES.rheaClusters, RESOURCES.rheaStores, RESOURCES.pods, RESOURCES.nodes, RESOURCES.services];
    const onChange = () => queue.add("ns/demo");
    const informers = kinds.map((resource) => new Informer<KubeObject>({ ...env, resource, onChange }));
    const expectations = new Expectations(env);
    const recorder = new EventRecorder({ ...env, controller: "c", instance: "i" });
    let reconciles = 0;
    const controller = createController({
      ...env,
      name: "rheacluster",
      queue,
      reconcile: async (key) => {
        reconciles += 1;
        assert.equal(expectations.satisfied(key, informers).kind, "satisfied");
        return { requeueAfterMs: 60_000 };
      },
    });
    for (const informer of informers) informer.start();
    await Promise.all(informers.map((informer) => informer.synced()));
    controller.start();
    await time.advance(HOUR_MS);

    assert.equal(calls.writes, 0);
    assert.equal(calls.lists, kinds.length);
    assert(calls.watches >= kinds.length * 6 && calls.watches <= kinds.length * 13, `${calls.watches} watches`);
    assert(reconciles >= 60 && reconciles <= 62, `${reconciles} reconciles`);
    await controller.close();
    await recorder.close();
    await Promise.all(informers.map((informer) => informer.close()));
    assert.deepEqual(time.delays, [], "no timer is left");
  });
});
