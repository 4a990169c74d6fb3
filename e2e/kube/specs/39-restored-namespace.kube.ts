/** A restore into another namespace as `velero restore --namespace-mappings` does it, which includes the pods. */
import assert from "node:assert/strict";
import {
  checksum,
  image,
  needsNodes,
  runProgram,
  until,
  untilStoresAnswer,
  useLane,
  useVolumeCopies,
  type Checksum,
  type Manifest,
  type Pod,
} from "../harness/index.js";
import { RESTRICTED } from "../harness/lane.js";

const SPEC = { pd: { replicas: 1 }, stores: { replicas: 3 } };
const DATA = { start: "data/", end: "data0" };
/** The pod whose volume is restored last. */
const SLOW_POD = "demo-store-2";

/** Like Velero's, it ends when a file appears. */
const restoreHelper = () => ({
  name: "restore-wait",
  image: image(),
  command: ["node", "-e", "setInterval(() => fs.existsSync('/tmp/done') && process.exit(), 200)"],
  securityContext: RESTRICTED,
  volumeMounts: [{ name: "tmp", mountPath: "/tmp" }],
});

/** Drops an object's uid, owners and status, and a pod's node. */
function restorable(kind: string, { metadata, status: _status, ...rest }: Manifest): Manifest {
  const { name, labels = {}, annotations = {} } = metadata;
  const object = { ...rest, apiVersion: "v1", kind, metadata: { name, labels, annotations } };
  if (kind !== "Pod") return object;
  const initContainers = name === SLOW_POD ? [restoreHelper()] : [];
  return { ...object, spec: { ...(rest["spec"] as object), nodeName: undefined, initContainers } };
}

describe("a restore into another namespace", () => {
  const source = useLane({ operator: true });
  const target = useLane();
  const copyVolume = useVolumeCopies(source, target);
  const [original, copy] = [source.rheaCluster("demo"), target.rheaCluster("demo")];
  let data: Checksum;

  const runsAsCopy = ({ spec, status }: Pod) =>
    status?.phase === "Running" && !JSON.stringify(spec).includes(source.namespace);
  const untilRecreated = (count: number) =>
    until(
      `${count} pods run with the copy's identity`,
      async () => (await copy.pods()).filter(runsAsCopy).length === count,
      180_000,
    );

  before(function () {
    needsNodes(this);
  });

  it("restores the volumes, Secrets, pods and Services", async () => {
    await original.apply(SPEC);
    await original.untilReady(180_000);
    const client = await original.connect();
    await client.putAll(Array.from({ length: 100 }, (_, at) => ({ key: `data/${at}`, value: `${at}` })));
    data = await checksum(client, DATA);
    const saved: Manifest[] = [];
    for (const pod of await original.pods()) saved.push(...(await copyVolume(pod)));
    for (const kind of ["Secret", "Pod", "Service"] as const)
      saved.push(...(await source.list<Manifest>(kind)).map((object) => restorable(kind, object)));
    await original.close();
    await original.remove();
    for (const object of saved) await target.apply(object);
    await target.runs("demo-pd-0", 90_000);
  });

  it("recreates each pod once its init containers have finished", async () => {
    const slowUid = async () => (await target.get("Pod", SLOW_POD))?.metadata.uid;
    const restoredUid = await slowUid();
    await copy.apply(SPEC);
    await untilRecreated(3);
    assert.equal(await slowUid(), restoredUid);
    // The container's end may kill this command, so its exit code says nothing.
    const finish = ["node", "-e", "fs.writeFileSync('/tmp/done', '')"];
    await runProgram("kubectl", ["-n", target.namespace, "exec", SLOW_POD, "-c", "restore-wait", "--", ...finish]);
    await untilRecreated(4);
  });

  it("recovers all keys from the copies", async () => {
    await untilStoresAnswer(target);
    const { out, err } = await target.plugin(["recover", "demo", "--from-copies", "--yes"], { timeoutMs: 240_000 });
    assert.match(out, /Recovered: .* is Ready/, err);
    assert.deepEqual(await checksum(await copy.connect(), DATA), data);
  });
});
