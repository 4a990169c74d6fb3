/** `kubectl rhea recover` after two of three volumes are lost, and on volume copies of a running cluster. */
import assert from "node:assert/strict";
import { resource } from "../../harness/local-cluster.js";
import {
  checksum,
  etcdGet,
  etcdPut,
  keyspaceFiles,
  needsNodes,
  note,
  sleep,
  startNumberedWrites,
  timed,
  untilStoresAnswer,
  useLane,
  useVolumeCopies,
  type Checksum,
  type Manifest,
} from "../harness/index.js";

const SPEC = { pd: { replicas: 1 }, stores: { replicas: 3 }, etcd: { enabled: true } };
const KEYSPACE = resource("RheaKeyspace", "apps", { clusterName: "demo" });
const DATA = { start: "data/", end: "data0" };
/** Long enough for the later copies to record that the earlier ones are stale. */
const COPY_GAP_MS = 2_000;

describe("forced recovery", () => {
  const lane = useLane({ operator: true });
  const demo = lane.rheaCluster("demo");
  const copyVolume = useVolumeCopies(lane);
  let data: Checksum;
  let lastNumber = -1;

  const recover = (flags: readonly string[], input = "") =>
    lane.plugin(["recover", "demo", ...flags], { input, timeoutMs: 180_000 });
  const untilBlocked = () => demo.untilSays("Blocked", /kubectl rhea recover demo/, 90_000);

  async function assertHealthy(): Promise<void> {
    const { status } = await demo.untilReady(60_000);
    assert.deepEqual(
      status?.stores?.map(({ state }) => state),
      ["Up", "Up", "Up"],
    );
    const client = await demo.connect();
    assert.deepEqual(await checksum(client, DATA), data);
    const { start } = await client.getSequence("ids", 1);
    assert.ok(start > lastNumber, `the sequence gave ${start} after ${lastNumber}`);
    lastNumber = start;
    const files = await keyspaceFiles(lane, "apps");
    assert.deepEqual(await etcdGet(files, "k"), ["kept"]);
    await etcdPut(files, "latest", String(start));
  }

  it("a healthy cluster has nothing to recover", async () => {
    await demo.apply(SPEC);
    await lane.apply(KEYSPACE);
    await demo.untilReady(120_000);
    const client = await demo.connect();
    await client.putAll(Array.from({ length: 500 }, (_, at) => ({ key: `data/${at}`, value: `${at}` })));
    data = await checksum(client, DATA);
    await etcdPut(await keyspaceFiles(lane, "apps"), "k", "kept");
    assert.match((await recover(["--yes"])).out, /nothing to recover/);
    await assertHealthy();
  });

  it("with two volumes lost, the report, a dry run and a declined question change nothing", async () => {
    const lost = ["demo-store-1", "demo-store-2"];
    for (const name of lost) await lane.remove("PersistentVolumeClaim", `data-${name}`);
    for (const name of lost) await lane.remove("Pod", name, { gracePeriodSeconds: 0 });
    await untilBlocked();
    const [dryRun, declined] = await Promise.all([recover(["--dry-run"]), recover(["--lost", lost.join()], "no\n")]);
    assert.match(dryRun.out, /keyspace apps +1 of 3 +demo-store-0/, dryRun.err);
    assert.match(declined.err, /nothing was changed/);
    const report = JSON.parse((await recover(["-o", "json"])).out) as { regions: { total: number; noQuorum: number } };
    assert.equal(report.regions.noQuorum, report.regions.total);
  });

  it("recovers from the survivor, and replaces the lost stores", async () => {
    const { seconds, result } = await timed(() => recover(["--yes"]));
    assert.match(result.out, /Recovered: .* is Ready/, result.err);
    assert.equal(result.code, 0);
    note("two volumes lost, recover to Ready", `${seconds} s`);
    await assertHealthy();
    assert.deepEqual(
      (await demo.stores()).map(({ metadata }) => metadata.name),
      ["demo-store-0", "demo-store-3", "demo-store-4"],
    );
  });

  it("starts from volumes that were copied under load, with the writes of the newest copy", async function () {
    needsNodes(this);
    const client = await demo.connect();
    const writes = startNumberedWrites((number) => client.put(`load/${number}`, `${number}`), 50);
    const restored: Manifest[] = [];
    let copiedMs = 0;
    for (const pod of await demo.pods("store")) {
      copiedMs = Date.now();
      restored.push(...(await copyVolume(pod)));
      await sleep(COPY_GAP_MS);
    }
    await sleep(COPY_GAP_MS); // PD records log positions up to 5 s late
    for (const pod of await demo.pods("pd")) restored.push(...(await copyVolume(pod)));
    await writes.stop();
    lastNumber = (await client.getSequence("ids", 1)).start;
    await demo.close();
    await lane.remove("Namespace", lane.namespace, { waitMs: 90_000 });

    await lane.open(lane.namespace, {});
    for (const object of restored) await lane.apply(object);
    await demo.apply(SPEC);
    await lane.apply(KEYSPACE);
    await untilBlocked();
    await untilStoresAnswer(lane);
    const { seconds, result } = await timed(() => recover(["--yes"]));
    assert.match(result.out, /stale[^]*Recovered: .* is Ready/, result.err);
    note("volume copies, recover to Ready", `${seconds} s`);
    await assertHealthy();
    const surviving: number[] = [];
    for await (const { value } of (await demo.connect()).iterator({ start: "load/", end: "load0" }))
      surviving.push(Number(value));
    assert.ok(writes.lostMs(surviving, copiedMs) < COPY_GAP_MS, "an older copy was kept");
  });
});
