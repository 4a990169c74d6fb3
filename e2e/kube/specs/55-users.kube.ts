/** A team gets a Secret that reaches its own keys; the operator leaves alone what is not its own. */
import assert from "node:assert/strict";
import { conditionOf, until, useLane, type Secret } from "../harness/index.js";

const SECRET = "demo-user-billing";

describe("users", () => {
  const lane = useLane({ operator: true });
  const demo = () => lane.rheaCluster("demo");
  const spec = { pd: { replicas: 1, storage: { size: "1Gi" } }, stores: { replicas: 3, storage: { size: "1Gi" } } };
  const users = [{ name: "billing", grants: [{ prefix: "billing/", access: "write" }] }];
  const secret = () => lane.get<Secret>("Secret", SECRET);

  it("somebody else's Secret of the user's name is left as it is, and named in Blocked", async () => {
    await lane.apply({ apiVersion: "v1", kind: "Secret", metadata: { name: SECRET }, stringData: { mine: "1" } });
    const before = await secret();
    await demo().apply({ ...spec, users });
    await demo().until(
      "Blocked names it",
      (cluster) => conditionOf(cluster, "Blocked")?.message?.includes(SECRET) === true,
      120_000,
    );
    assert.deepEqual(await secret(), before);
    await lane.remove("Secret", SECRET);
    await demo().untilReady(120_000);
  });

  it("a pod with the user's Secret reaches its prefix and nothing else", async () => {
    await until("the user's Secret", secret, 60_000);
    const rheactl = (pod: string, ...args: string[]) =>
      lane.run(pod, ["rheactl", "--cluster-file", "/etc/user/cluster.json", ...args], {
        secrets: { [SECRET]: "/etc/user" },
      });
    const own = await rheactl("own", "put", "billing/1", "x");
    assert.equal(own.code, 0, own.out);
    assert.match((await rheactl("other", "put", "shop/1", "x")).out, /PERMISSION_DENIED/);
  });

  it("a user that is removed loses its grants and its Secret, and no pod restarts", async () => {
    const pods = async () => (await demo().pods()).map(({ metadata }) => metadata.uid);
    const before = await pods();
    await demo().apply(spec);
    const admin = await demo().admin();
    await until("PD has no user", async () => (await admin.clusterInfo()).config?.users?.list.length === 0, 60_000);
    await until("the Secret is gone", async () => (await secret()) === undefined, 60_000);
    assert.deepEqual(await pods(), before);
  });
});
