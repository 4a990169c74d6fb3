/** A store's filesystem fills and grows while a Go program writes, watches and holds locks. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import type { RheaClient } from "@rhea/client";
import {
  applyGatewayExample,
  conditionOf,
  note,
  runTeamProgram,
  sleep,
  startTeamProgram,
  timed,
  useLane,
  type RheaClusterObject,
} from "../harness/index.js";

const MIB = 2 ** 20;
const WAIT_MS = 4 * 60_000;
const STORAGE = { className: "sized", size: "1Gi", maxSize: "4Gi" };
const STATFS = `const { bsize, blocks, bfree } = fs.statfsSync("/var/lib/rhea");
console.log(JSON.stringify({ totalMib: (blocks * bsize) / ${MIB}, usedMib: ((blocks - bfree) * bsize) / ${MIB} }))`;

describe("a filling volume", function () {
  this.timeout(2 * WAIT_MS);
  const lane = useLane({ operator: true });
  const team = useLane({ labels: {} });
  const demo = lane.rheaCluster("demo");
  const sizes = ({ status }: RheaClusterObject) => status?.stores?.map(({ volumeSize }) => volumeSize);
  const filesystem = async () =>
    JSON.parse(await lane.kubectl(["exec", "demo-store-0", "--", "node", "-e", STATFS])) as Record<string, number>;
  let client: RheaClient;
  let declared: RheaClusterObject;
  let stopWitness: () => Promise<string>;
  let writtenMib = 0;

  /** Writes up to 16 MiB a second, of values that do not compress. */
  async function fillUntil(isDone: () => Promise<boolean>): Promise<void> {
    while (!(await isDone())) {
      const second = sleep(1_000);
      for (let count = 0; count < 16; count++) await client.put(`data/${10_000 + writtenMib++}`, randomBytes(MIB));
      await second;
    }
  }

  it("starts with the declared size", async () => {
    // Were it not for maxSize, this target would add a store before the first expansion.
    const autoscale = { maxReplicas: 2, targetDiskPercent: 50 };
    await applyGatewayExample(lane, team, {
      stores: { replicas: 1, storage: STORAGE, autoscale },
      gateway: { replicas: 1 },
    });
    const limits = [{ type: "PersistentVolumeClaim", max: { storage: "2Gi" } }];
    await lane.apply({ apiVersion: "v1", kind: "LimitRange", metadata: { name: "volumes" }, spec: { limits } });
    await startTeamProgram(team);
    stopWitness = runTeamProgram(team, "witness", "throughout");
    client = await demo.connect({ timeoutMs: 60_000 }); // as the scaling guide advises for a bulk load
    declared = await demo.untilReady(WAIT_MS);
    assert.equal((await filesystem())["totalMib"], 1_024);
  });

  it("grows to hold more than that, while the cluster stays Ready and adds no store", async () => {
    const { seconds, result: versions } = await timed(() =>
      demo.versionsDuring(() => fillUntil(async () => ((await filesystem())["usedMib"] ?? 0) > 1_024)),
    );
    note("filled beyond 1Gi", `${writtenMib} MiB in ${seconds} s`);
    assert.equal((await filesystem())["totalMib"], 2_048);
    assert.deepEqual([...new Set(versions.map((version) => sizes(version)?.join()))], ["1Gi", "2Gi"]);
    const ready = versions.map((version) => conditionOf(version, "Ready"));
    assert.deepEqual(
      ready.filter((condition) => condition?.status !== "True"),
      [],
    );
  });

  it("is reported when its next expansion is refused, and the autoscaler adds a store", async () => {
    const refusal = /demo-store-0: its volume is filling, and is not expanded to 4Gi: .*maximum storage usage/;
    const says = async () => conditionOf(await demo.get(), "Blocked")?.message ?? "";
    await fillUntil(async () => refusal.test(await says()));
    note("refused", await says());
    await demo.until("a second store has regions", ({ status }) => (status?.stores?.[1]?.regions ?? 0) > 0, WAIT_MS);
    assert.deepEqual(sizes((await demo.get()) ?? assert.fail()), ["2Gi", "2Gi"]);
  });

  it("has refused no write, and changed no spec", async () => {
    note("throughout", await stopWitness());
    // A client retries, and could so hide a short refusal.
    assert.doesNotMatch(await lane.logs("demo-store-0"), /short of disk space/);
    const { metadata, spec } = (await demo.get()) ?? assert.fail();
    assert.deepEqual([metadata.generation, spec], [declared.metadata.generation, declared.spec]);
    assert.partialDeepStrictEqual(spec, { stores: { storage: STORAGE } });
  });
});
