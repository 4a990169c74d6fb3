/** With default settings, a change that starts and then does harm is taken back without an edit, and loses no write. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { conditionOf, image, note, startLoad, timed, until, useLane, type Load, type Pod } from "../harness/index.js";

const withStore = (container: object) => ({ podTemplate: { spec: { containers: [{ name: "store", ...container }] } } });
const withSetting = (name: string, value: string) => withStore({ env: [{ name, value }] });
/** Enough to start and to serve little. The CRD refuses so low a limit in stores.resources. */
const MEMORY = { memory: "150Mi" };
const NO_DNS = { dnsPolicy: "None", dnsConfig: { nameservers: ["127.0.0.1"] } };

describe("a change that fails late", () => {
  const lane = useLane({ operator: true });
  const demo = lane.rheaCluster("demo");
  const apply = (stores: object = {}) =>
    demo.apply(
      { image: image(), pd: { replicas: 1 }, stores: { replicas: 3, ...stores }, regions: { maxKeys: 100 } },
      { isVerbatim: true },
    );
  const isChanged = ({ spec }: Pod) => /256Gi|150Mi|lots|absent|nameservers/.test(JSON.stringify(spec));
  let load: Load;

  /** Waits until all members serve without the change, and then reverts it, which must restart nothing. */
  async function assertTakenBack(what: string, cause: RegExp): Promise<void> {
    const { seconds, result } = await timed(async () => {
      await demo.untilSays("Stalled", /is undone/, 180_000);
      await until("no pod has the change", async () => !(await demo.pods()).some(isChanged), 120_000);
      return demo.untilSays("Ready", /^3 of 3 stores serving;.* \d+ regions, 0 under-replicated/, 180_000);
    });
    const { message = "" } = conditionOf(result, "Stalled") ?? {};
    note(what, `${seconds} s: ${message}`);
    assert.match(message, cause);
    const before = load.ok();
    await until("writes succeed", async () => load.ok() > before + 10, 30_000);
    const { ok, failed, maxPauseMs } = await load.stop();
    note("load", `${ok} operations, ${failed} failed, longest pause ${maxPauseMs} ms`);
    const created = await demo.podsCreatedDuring(async () => {
      await apply();
      await demo.untilReady(60_000);
    });
    assert.deepEqual(created, []);
  }

  before(async () => {
    await apply();
    await demo.untilReady(180_000);
    const client = await demo.connect();
    await client.putAll(Array.from({ length: 600 }, (_, i) => ({ key: `data/${1_000 + i}`, value: "v" })));
    await demo.until("5 regions", ({ status }) => (status?.regions?.total ?? 0) >= 5, 120_000);
    await demo.untilReady(60_000);
  });
  beforeEach(async () => {
    load = await startLoad(await demo.connect(), { writers: 2, pauseMs: 100 });
  });

  it("a reserve that refuses writes reaches one store", async () => {
    const created = await demo.podsCreatedDuring(async () => {
      await apply(withSetting("RHEA_DISK_RESERVE_BYTES", "256Gi"));
      await assertTakenBack("reserve", /RESERVE_BYTES.* demo-store-0 refuses writes.* is free .* 256.0 GiB/);
    });
    assert.deepEqual(created, ["demo-store-0", "demo-store-0"]);
  });

  it("a memory limit kills a store under load", async () => {
    await apply(withStore({ resources: { requests: MEMORY, limits: MEMORY } }));
    await demo.untilSays("Reconciling", /rollout.soakSeconds/, 120_000);
    const [client, value] = [await demo.connect(), randomBytes(512 << 10)];
    const writeUntilKilled = async () => {
      await Promise.allSettled(Array.from({ length: 32 }, (_, i) => client.put(`large/${i}`, value)));
      return conditionOf(await demo.get(), "Stalled")?.reason === "RolloutFailed";
    };
    await until("a store is killed", writeUntilKilled, 180_000);
    await assertTakenBack("memory limit", /ran out of memory.*150Mi/);
  });

  it("a setting crashes a store, and another loses its disk", async () => {
    await apply(withSetting("RHEA_LEVELDB_CACHE_BYTES", "lots"));
    await demo.untilSays("Blocked", /rollout stalled.*LEVELDB_CACHE_BYTES/, 120_000);
    await lane.remove("PersistentVolumeClaim", "data-demo-store-1");
    await lane.remove("Pod", "demo-store-1");
    await assertTakenBack("crash and lost disk", /^stores: the change of .* the quorum of \d+ regions needs it.*lots/);
  });

  it("a liveness probe restarts a store that serves", async () => {
    const livenessProbe = { httpGet: { path: "/absent", port: "status" }, periodSeconds: 5, failureThreshold: 3 };
    const created = await demo.podsCreatedDuring(async () => {
      await apply(withStore({ livenessProbe }));
      await assertTakenBack("liveness probe", /liveness probe/);
    });
    assert.deepEqual(created, [created[0], created[0]]);
  });

  it("a store cannot resolve names, and another loses its disk", async () => {
    await apply({ podTemplate: { spec: NO_DNS } });
    await until("a pod has the change", async () => (await demo.pods()).some(isChanged), 60_000);
    const { name } = (await demo.pods("store")).findLast((pod) => !isChanged(pod))?.metadata ?? assert.fail("no store");
    await lane.remove("PersistentVolumeClaim", `data-${name}`);
    await lane.remove("Pod", name);
    await assertTakenBack("no DNS and lost disk", /does not connect to PD, and the quorum of \d+ regions needs it/);
  });
});
