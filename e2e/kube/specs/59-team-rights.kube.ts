/** A team works with only the role `edit` in its namespace, while the platform team previews, pauses and mistypes. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { folderPerSuite } from "@rhea/testkit";
import { inClone } from "../../harness/page.js";
import {
  HOST_ADDRESS,
  PLUGIN,
  conditionOf,
  etcdGet,
  image,
  keyspaceFiles,
  mustRun,
  note,
  runProgram,
  secretTexts,
  timed,
  until,
  useLane,
  writeKubeconfig,
  type Lane,
  type RheaClusterObject,
} from "../harness/index.js";

const WAIT_MS = 90_000;
/** Other specs' namespaces must not match. */
const SELECTOR = { "example.com/rhea": randomBytes(4).toString("hex") };
const LABELS = { ...SELECTOR, "pod-security.kubernetes.io/enforce": "restricted" };

describe("a team with only its own rights", () => {
  const platform = useLane({ operator: true });
  const billing = useLane({ labels: LABELS });
  const shop = useLane({ labels: LABELS });
  const web = useLane({ labels: LABELS });
  const folder = folderPerSuite();
  const demo = platform.rheaCluster("demo");

  const applyCluster = (more: object = {}, matchLabels = SELECTOR, annotations = {}) =>
    demo.apply(
      {
        pd: { replicas: 3 },
        regions: { replicas: 1 },
        stores: { replicas: 1 },
        etcd: { enabled: true },
        gateway: { replicas: 1 },
        networkPolicy: {
          clientNamespaceSelector: { matchLabels: { nobody: "has-this" } },
          apiServerCIDRs: [`${HOST_ADDRESS}/32`],
        },
        teams: { namespaceSelector: { matchLabels }, maxQuota: "50Mi" },
        ...more,
      },
      { annotations },
    );
  const manifest = (team: Lane, kind: string, name: string, spec: object = {}) => ({
    apiVersion: "rheakv.io/v1alpha1",
    kind,
    metadata: { name, namespace: team.namespace },
    spec: { clusterName: "demo", clusterNamespace: platform.namespace, ...spec },
  });
  const config = (data: object) =>
    manifest(billing, "RheaData", "config", { prefix: `${billing.namespace}/config/`, data });
  const reaches = (team: Lane, name: string, reason: string) => {
    const ready = async () => conditionOf(await team.get<RheaClusterObject>("RheaUser", name), "Ready");
    const describe = async () => JSON.stringify(await ready());
    return until(`${name} is ${reason}`, async () => (await ready())?.reason === reason, WAIT_MS, { describe });
  };

  const asTeam = () => ["--kubeconfig", folder("kubeconfig")];
  const kubectl = (args: readonly string[], input = "") => mustRun("kubectl", [...asTeam(), ...args], { input });
  const plugin = (args: readonly string[], input = "") =>
    runProgram(process.execPath, [PLUGIN, ...asTeam(), ...args, "--user", "app"], { input, timeoutMs: WAIT_MS });

  /** Keeps the user's present files, as a running program does, and returns a write with them. */
  async function writerOf(team: Lane, name = "app"): Promise<() => Promise<string>> {
    const directory = randomBytes(4).toString("hex");
    mkdirSync(folder(directory));
    for (const [file, text] of Object.entries(await secretTexts(team, `${name}-rhea`)))
      writeFileSync(folder(`${directory}/${file}`), text);
    const args = ["--cluster-file", folder(`${directory}/cluster.json`), "put", `${team.namespace}/probe`, "1"];
    return async () => {
      const { code, err } = await runProgram(process.execPath, [inClone("cli/bin/rheactl.mjs"), ...args]);
      return code === 0 ? "written" : err;
    };
  }
  const untilRefused = (write: () => Promise<string>) =>
    until("the write is refused", async () => (await write()).includes("PERMISSION_DENIED"), WAIT_MS);

  it("onboards itself, and has no right in the cluster's namespace", async () => {
    await applyCluster();
    await writeKubeconfig(billing, "edit", folder("kubeconfig"));
    for (const object of [
      manifest(billing, "RheaUser", "app", { quota: "2Mi" }),
      config({ currency: "EUR", old: "1" }),
    ])
      await kubectl(["apply", "-f", "-"], JSON.stringify(object));
    for (const team of [shop, web]) await team.apply(manifest(team, "RheaUser", "app"));
    await demo.untilReady(180_000);
    await kubectl(["wait", "--for=condition=Ready", "rheauser/app", "rheadata/config", "--timeout=50s"]);
    await assert.rejects(kubectl(["get", "pods", "-n", platform.namespace]), /forbidden/);
  });

  it("reads, writes, lists, exports and measures its keys, and is refused another team's", async () => {
    const own = billing.namespace;
    const first = await timed(async () => {
      const { code, out, err } = await plugin(["get", "demo", `${own}/config/currency`]);
      assert.deepEqual([code, out.trim(), err], [0, "EUR", ""]);
    });
    note("kubectl rhea get --user", `${first.seconds} s`);
    const lines = [`put ${own}/a hello`, `scan --prefix ${own}/`, `export --prefix ${own}/a`, "du", "user list"];
    const { code, out, err } = await plugin(["shell", "demo"], `${lines.join("\n")}\nget ${shop.namespace}/a\n`);
    note("a team's commands", out + err);
    for (const part of [
      /config\/currency\s+EUR/,
      /"key":"[^"]+\/a","value":"hello"/,
      /\/config\/\n/,
      /app\.\S+ .*2\.0 MiB/,
    ])
      assert.match(out, part);
    assert.match(err, /PERMISSION_DENIED/);
    assert.notEqual(code, 0);
  });

  it("diffs its RheaData", async () => {
    const { code, out, err } = await plugin(["diff", "demo", "-f", "-"], JSON.stringify(config({ currency: "USD" })));
    note("kubectl rhea diff --user", out + err);
    assert.equal(code, 0, err);
    for (const part of [/currency/, /USD/, /config\/old/]) assert.match(out, part);
  });

  it("loses no key and gains no grant by a null in a manifest", async () => {
    const send = (verb: string, object: object) => kubectl([verb, "-f", "-"], JSON.stringify(object));
    const refusal = async (object: string): Promise<string> => {
      const ready = '{.status.conditions[?(@.type=="Ready")]';
      await kubectl(["wait", `--for=jsonpath=${ready}.reason}=NullField`, object, "--timeout=50s"]);
      return kubectl(["get", object, "-o", `jsonpath=${ready}.message}`]);
    };
    await send("apply", config({ currency: "EUR", old: null }));
    assert.match(await refusal("rheadata/config"), /spec\.data\.old is null/);
    assert.equal(String(await (await demo.connect()).get(`${billing.namespace}/config/old`)), "1");
    await send("apply", config({ currency: "EUR", old: "1" }));
    await kubectl(["wait", "--for=condition=Ready", "rheadata/config", "--timeout=50s"]);
    // Helm 3 installs as `create` does, without kubectl's annotation.
    for (const verb of ["apply", "create"]) {
      await send(verb, manifest(billing, "RheaUser", verb, { grants: null }));
      assert.match(await refusal(`rheauser/${verb}`), /spec\.grants is null/);
      await assert.rejects(kubectl(["get", "secret", `${verb}-rhea`]), /not found/);
      await kubectl(["delete", "rheauser", verb]);
    }
  });

  it("gets its keys as files in a pod", async () => {
    const pod = readFileSync(inClone("examples/teams/files.yaml"), "utf8")
      .replaceAll(/(?<=namespace: |prefix, )billing/g, billing.namespace)
      .replaceAll(/(?<=image: )\S+/g, image());
    await kubectl(["apply", "-f", "-"], pod);
    await billing.runs("files", WAIT_MS);
    const read = () =>
      kubectl(["exec", "files", "--", "node", "-p", 'fs.readFileSync("/etc/billing/currency", "utf8")']);
    assert.equal(await read(), "EUR\n");
    await kubectl(["apply", "-f", "-"], JSON.stringify(config({ currency: "CHF" })));
    await until("the file follows", async () => (await read()) === "CHF\n", WAIT_MS);
  });

  it("gets an Event when it nears its quota", async () => {
    const admin = await demo.connect();
    for (let at = 0; at < 28; at++) await admin.put(`${billing.namespace}/big/${at}`, randomBytes(64 * 1_024));
    const events = () => kubectl(["events", "--for", "rheauser/app"]);
    await until("the Event", async () => /Warning +NearQuota .*2Mi/.test(await events()), WAIT_MS, {
      describe: events,
    });
    note("kubectl events", await events());
  });

  it("feels nothing of a typo in the selector, or of its revert", async () => {
    const state = () => Promise.all([billing, shop, web].map((team) => secretTexts(team, "app-rhea")));
    const [before, write] = [await state(), await writerOf(shop)];
    await applyCluster({}, { "example.com/rhea": "typo" });
    const held = await demo.until("it is held", (c) => conditionOf(c, "Ready")?.reason === "TeamsEditHeld", WAIT_MS);
    const { message = "" } = conditionOf(held, "Ready") ?? {};
    note("a held edit", message);
    for (const { namespace } of [billing, shop, web]) assert.ok(message.includes(namespace), message);
    assert.equal(await write(), "written");
    await applyCluster();
    await demo.untilReady(WAIT_MS);
    assert.deepEqual([await state(), await write()], [before, "written"]);
  });

  it("goes on in mode Plan, whatever the previewed edit, and a deleted user ends", async () => {
    await applyCluster({ mode: "Plan", stores: { replicas: 2 }, etcd: undefined }, { "example.com/rhea": "typo" });
    await shop.apply(manifest(shop, "RheaUser", "second"));
    await shop.apply(manifest(shop, "RheaKeyspace", "etcd", { quota: "10Mi" }));
    await kubectl(["apply", "-f", "-"], JSON.stringify(config({ currency: "SEK" })));
    await reaches(shop, "second", "Ready");
    await keyspaceFiles(shop, "etcd");
    const admin = await demo.connect();
    const currency = async () => String(await admin.get(`${billing.namespace}/config/currency`));
    await until("the RheaData is applied", async () => (await currency()) === "SEK", WAIT_MS);
    const write = await writerOf(shop, "second");
    assert.equal(await write(), "written");
    await shop.remove("RheaUser", "second");
    await untilRefused(write);
    assert.equal((await demo.stores()).length, 1);
  });

  it("loses its access in mode Paused, by a revocation, a deletion or a removed label", async () => {
    await applyCluster({ mode: "Paused" });
    await demo.until("it is paused", (c) => /Paused/.test(conditionOf(c, "Blocked")?.message ?? ""), WAIT_MS);
    const writers = await Promise.all([billing, shop, web].map((team) => writerOf(team)));
    const files = await keyspaceFiles(shop, "etcd");
    await billing.patch("RheaUser", "app", { spec: { revokeCertificatesBefore: new Date().toISOString() } });
    await shop.kubectl(["label", "namespace", shop.namespace, "example.com/rhea-"]);
    await web.remove("RheaUser", "app");
    const ended = await timed(() => Promise.all(writers.map(untilRefused)));
    note("until all three are refused", `${ended.seconds} s`);
    const isRefused = () =>
      etcdGet(files, "k").then(
        () => false,
        () => true,
      );
    await until("the keyspace refuses its certificate", isRefused, WAIT_MS);
    await until("the new certificate writes", async () => (await (await writerOf(billing))()) === "written", WAIT_MS);
  });

  it("leaves prefixes that the administrator can list", async () => {
    const { code, out, err } = await platform.plugin(["-o", "json", "prefixes", "demo", "--unowned"]);
    assert.equal(code, 0, err);
    const prefixes = (JSON.parse(out) as { prefix: string }[]).map(({ prefix }) => prefix);
    assert.deepEqual(prefixes, [shop, web].map(({ namespace }) => `${namespace}/`).sort());
    note("kubectl rhea prefixes", (await platform.plugin(["prefixes", "demo"])).out);
    await applyCluster();
    await demo.untilReady(WAIT_MS);
  });
});
