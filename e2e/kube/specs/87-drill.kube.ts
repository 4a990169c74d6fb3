/** A drill begins and ends by `kubectl apply`, while a checked writer uses the primary. */
import assert from "node:assert/strict";
import { stringify } from "yaml";
import { resource } from "../../harness/local-cluster.js";
import {
  conditionOf,
  note,
  startLoad,
  startS3,
  useLane,
  type RheaClusterObject,
  type S3Server,
} from "../harness/index.js";

const WAIT_MS = 240_000;

describe("a drill", function () {
  this.timeout(3 * WAIT_MS);
  const lane = useLane({ operator: true });
  let s3: S3Server | undefined;

  async function apply(name: string, standby?: object): Promise<void> {
    const location = { url: `s3://${s3?.bucket ?? ""}/demo`, endpoint: s3?.endpoint, credentialsSecret: "bucket" };
    const documents = [
      { apiVersion: "v1", kind: "Secret", metadata: { name: "bucket" }, stringData: s3?.env },
      resource("RheaCluster", name, {
        pd: { replicas: 1 },
        stores: { replicas: 1 },
        regions: { replicas: 1 },
        backup: { destination: { s3: location } },
        standby,
      }),
    ];
    await lane.kubectl(["apply", "-f", "-"], { input: documents.map((each) => stringify(each)).join("---\n") });
  }

  async function untilReady(name: string, reason: string): Promise<void> {
    const isReached = (object: RheaClusterObject) =>
      object.status?.observedGeneration === object.metadata.generation &&
      conditionOf(object, "Primary")?.reason === reason &&
      conditionOf(object, "Ready")?.status === "True";
    await lane.rheaCluster(name).until(`is Ready and ${reason}`, isReached, WAIT_MS);
  }

  before(async function () {
    s3 = await startS3(this);
  });
  after(() => s3?.close());

  it("opens the standby, fails no call to the primary, and leaves no write behind", async () => {
    const [east, west] = [lane.rheaCluster("east"), lane.rheaCluster("west")];
    await apply("east");
    await east.untilCondition("BackupHealthy", "True", WAIT_MS);
    const primary = await east.connect();
    await primary.put("order", "real");
    await apply("west", { enabled: true });
    await untilReady("west", "Following");
    const load = await startLoad(primary, { writers: 1, pauseMs: 100 });
    const standby = await west.connect();
    try {
      for (const value of ["first drill", "second drill"]) {
        await apply("west", { enabled: true, drill: true });
        await untilReady("west", "Drill");
        const table = await lane.kubectl(["get", "rheacluster"]);
        note("kubectl get", `\n${table}`);
        assert.match(table, /^west .* Drill /m);
        assert.equal(String(await standby.get("order")), "real");
        await standby.put("order", value);
        await apply("west", { enabled: true });
        await untilReady("west", "Following");
        await assert.rejects(standby.get("order", { timeoutMs: 2_000 }));
      }
    } finally {
      const { ok, failed, errors } = await load.stop();
      note("calls to the primary", `${ok} succeeded, ${failed} failed`);
      assert.deepEqual(errors, {});
    }
    assert.equal(String(await primary.get("order")), "real");
  });
});
