/** What platforms demand of a cluster's objects: required labels, a private registry, and declared protocols. */
import assert from "node:assert/strict";
import { resource } from "../../harness/local-cluster.js";
import { conditionOf, image, requireLabel, until, useLane, type KubeObject } from "../harness/index.js";

const RESOURCES = [
  "deployments",
  "networkpolicies",
  "persistentvolumeclaims",
  "poddisruptionbudgets",
  "pods",
  "rheastores",
  "secrets",
  "serviceaccounts",
  "services",
];

describe("a platform's rules", () => {
  const lane = useLane({ operator: true });
  const demo = lane.rheaCluster("demo");
  const patch = (spec: object) => lane.patch("RheaCluster", "demo", { spec });
  const query = (objects: string, path: string) => lane.kubectl(["get", objects, "-o", `jsonpath=${path}`]);
  const untilBlocked = (text: string) =>
    demo.until(`Blocked says ${text}`, (c) => conditionOf(c, "Blocked")?.message?.includes(text) === true, 120_000);
  const memberUids = async () =>
    [...(await demo.pods("pd")), ...(await demo.pods("store"))].map(({ metadata }) => metadata.uid);

  async function untilEverywhere(team: string, contact: string | undefined): Promise<void> {
    const check = async () => {
      const list = await lane.kubectl([
        "get",
        RESOURCES.join(),
        "-l",
        "app.kubernetes.io/managed-by=rhea-operator",
        "-o",
        "json",
      ]);
      const { items } = JSON.parse(list) as { items: KubeObject[] };
      assert.equal(new Set(items.map(({ kind }) => kind)).size, RESOURCES.length);
      for (const {
        kind = "",
        metadata: { name, labels, annotations },
      } of items)
        assert.deepEqual([labels?.["team"], annotations?.["contact"]], [team, contact], `${kind} ${name}`);
      return true;
    };
    await until("every object has the commonMetadata", check, 180_000, { everyMs: 2_000 });
  }

  it("reports a required label, and creates its objects once commonMetadata has it", async () => {
    await until("the default ServiceAccount exists", () => lane.get("ServiceAccount", "default"), 30_000);
    await requireLabel(lane, "team", RESOURCES);
    await demo.apply({
      image: "localhost:5999/team/rhea:1",
      pd: { replicas: 1 },
      stores: { replicas: 3 },
      etcd: { enabled: true },
    });
    await untilBlocked("the label team is required");
    await patch({ commonMetadata: { labels: { team: "platform" }, annotations: { contact: "ops" } } });
    await untilBlocked("set imagePullSecrets");
  });

  it("gives a later pull secret and pull policy to the pods that wait for their image", async () => {
    const untilAllHave = (field: string, value: string) =>
      until(
        `all four pods have ${value}`,
        async () => (await query("pods", `{.items[*].spec.${field}}`)) === Array(4).fill(value).join(" "),
        120_000,
        { everyMs: 1_000 },
      );
    await patch({ imagePullSecrets: [{ name: "registry" }] });
    await untilAllHave("imagePullSecrets[*].name", "registry");
    await patch({ imagePullPolicy: "Never" });
    await untilAllHave("containers[0].imagePullPolicy", "Never");
  });

  it("becomes Ready under the policy, with a gateway, a user and a keyspace", async () => {
    await patch({
      image: image(),
      gateway: { replicas: 1 },
      users: [{ name: "app", grants: [{ prefix: "app/", access: "read" }] }],
    });
    await lane.apply(resource("RheaKeyspace", "apps", { clusterName: "demo" }));
    await demo.untilReady(240_000);
    await until("the keyspace has its Secret", () => lane.get("Secret", "apps-etcd"), 60_000);
    await untilEverywhere("platform", "ops");
  });

  it("declares the protocol of every Service port", async () => {
    assert.equal(
      await query("services", "{range .items[*].spec.ports[*]}{.port}={.appProtocol},{end}"),
      "2379=tls,443=https,7400=tls,7401=http,8400=tls,7410=tls,7411=http,8410=tls,",
    );
  });

  it("changes commonMetadata and pull settings without restarting a member", async () => {
    const before = await memberUids();
    await patch({
      commonMetadata: { labels: { team: "storage" }, annotations: null },
      imagePullSecrets: null,
      imagePullPolicy: null,
    });
    await untilEverywhere("storage", undefined);
    await demo.untilReady(120_000);
    assert.deepEqual(await memberUids(), before);
  });
});
