/** Two people with their own client certificates and only the role `view` work with a team's keys. */
import assert from "node:assert/strict";
import { spawn, type ChildProcess } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { folderPerSuite } from "@rhea/testkit";
import {
  DEFAULT_DENY,
  HOST_ADDRESS,
  PLUGIN,
  mustRun,
  note,
  runProgram,
  until,
  useLane,
  writeKubeconfig,
  writePersonKubeconfig,
} from "../harness/index.js";

const WAIT_MS = 120_000;
/** Other specs' namespaces must not match. */
const LABELS = { "example.com/rhea": randomBytes(4).toString("hex") };
const [WRITER, READER] = ["writer@example.com", "reader@example.com"];
const NO_POD_FITS = {
  apiVersion: "v1",
  kind: "LimitRange",
  metadata: { name: "strict" },
  spec: { limits: [{ type: "Container", max: { cpu: "1m", memory: "4Mi" } }] },
};

describe("people who log in as themselves", () => {
  const platform = useLane({ operator: true });
  const team = useLane({ labels: LABELS });
  const folder = folderPerSuite();
  const demo = platform.rheaCluster("demo");
  const children: ChildProcess[] = [];
  after(() => {
    for (const child of children) child.kill("SIGKILL");
  });

  const key = () => `${team.namespace}/flags/percent`;
  const apply = (kind: string, name: string, spec: object) =>
    team.apply({
      apiVersion: "rheakv.io/v1alpha1",
      kind,
      metadata: { name },
      spec: { clusterName: "demo", clusterNamespace: platform.namespace, ...spec },
    });
  const applyReader = (subjects: object[]) =>
    apply("RheaUser", "reader", { grants: [{ prefix: `${team.namespace}/`, access: "read" }], subjects });
  const env = () => ({ ...process.env, TMPDIR: folder(), XDG_CACHE_HOME: folder("cache") });
  const wordsOf = (person: string, user: string, [command = "", ...args]: readonly string[]) => [
    ...[PLUGIN, "--kubeconfig", folder(person), command, "demo"],
    ...[...args, "--user", user],
  ];
  const kubectl = (person: string, args: readonly string[]) =>
    mustRun("kubectl", ["--kubeconfig", folder(person), ...args]);

  async function rhea(person: string, user: string, ...args: string[]): Promise<string> {
    const { out, err } = await runProgram(process.execPath, wordsOf(person, user, args), { env: env() });
    return (out + err).trim();
  }

  /** Starts a command that runs until it is ended. */
  function start(person: string, user: string, ...args: string[]) {
    const child = spawn(process.execPath, wordsOf(person, user, args), {
      env: env(),
      stdio: ["ignore", "pipe", "pipe"],
    });
    children.push(child);
    let said = "";
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk: Buffer) => (said += String(chunk)));
    const says = (pattern: RegExp) =>
      until(`it says ${pattern}`, async () => pattern.exec(said) ?? undefined, WAIT_MS, { describe: async () => said });
    return { closed: once(child, "close"), says, said: () => said };
  }

  async function time(what: string, work: () => Promise<unknown>): Promise<void> {
    const startMs = performance.now();
    await work();
    note(what, `${((performance.now() - startMs) / 1_000).toFixed(2)} s`);
  }

  it("are listed by a team, in namespaces that deny all traffic and every pod", async () => {
    for (const lane of [platform, team]) await lane.apply(DEFAULT_DENY);
    await team.kubectl(["apply", "-f", "-"], { input: JSON.stringify(NO_POD_FITS) });
    await apply("RheaUser", "app", { subjects: [{ kind: "User", name: WRITER }] });
    await applyReader([{ kind: "Group", name: "support" }]);
    await apply("RheaData", "flags", { prefix: `${team.namespace}/flags/`, history: {} });
    await demo.apply({
      pd: { replicas: 1 },
      regions: { replicas: 1 },
      stores: { replicas: 1 },
      gateway: { replicas: 1 },
      networkPolicy: { clientNamespaceSelector: { matchLabels: LABELS }, apiServerCIDRs: [`${HOST_ADDRESS}/32`] },
      teams: { namespaceSelector: { matchLabels: LABELS }, maxQuota: "50Mi" },
    });
    await writePersonKubeconfig(team, WRITER, "developers", folder(WRITER));
    await writePersonKubeconfig(team, READER, "support", folder(READER));
    await demo.untilReady(180_000);
    await team.kubectl([
      "wait",
      "--for=condition=Ready",
      "rheauser/app",
      "rheauser/reader",
      "rheadata/flags",
      "--timeout=50s",
    ]);
    // The kubelet brings the gateway its files with a delay.
    let said = "";
    const writes = async () => (said = await rhea(WRITER, "app", "put", key(), "25")) === "";
    await time("from Ready to the first write", () =>
      until("a person writes", writes, WAIT_MS, { describe: async () => said }),
    );
  });

  it("read within their grants, and cannot reach the application's key", async () => {
    for (const nth of ["first", "second"])
      await time(`a person's ${nth} command`, async () =>
        assert.equal(await rhea(READER, "reader", "get", key()), "25"),
      );
    await time("kubectl get rheausers", () => kubectl(READER, ["get", "rheausers"]));
    assert.match(await rhea(READER, "reader", "put", key(), "1"), /PERMISSION_DENIED/);
    assert.match(await rhea(READER, "reader", "get", "other/key"), /PERMISSION_DENIED/);
    assert.match(await rhea(READER, "app", "get", key()), /PERMISSION_DENIED: RheaUser \S+ does not list you/);
    for (const { namespace } of [team, platform])
      for (const right of [
        "get secrets",
        "create pods",
        "create jobs",
        "patch rheausers",
        "create pods --subresource=exec",
        "get pods --subresource=portforward",
      ])
        await assert.rejects(kubectl(READER, ["auth", "can-i", ...right.split(" "), "-n", namespace]), /\bno\b/);
    assert.deepEqual(await team.list("Pod"), []);
  });

  it("roll back, and are named in history and the dashboard, unlike the holder of the Secret", async () => {
    await writeKubeconfig(team, "edit", folder("app"));
    assert.equal(await rhea("app", "app", "put", key(), "1000"), "");
    const [, version = ""] = /^(v\S+) .* 25$/m.exec(await rhea(READER, "reader", "history", key())) ?? [];
    note("rollback", await rhea(WRITER, "app", "rollback", key(), "--to", version, "--yes"));
    const history = await rhea(READER, "reader", "history", key());
    note("history", history);
    const rows = history.split("\n").filter((row) => row.startsWith("v"));
    assert.deepEqual(
      rows.map((row) => [row.includes(WRITER), row.includes(`app.${team.namespace}`), row.split(" ").at(-1)]),
      [
        [true, true, "25"],
        [false, true, "1000"],
        [true, true, "25"],
      ],
    );
    const [url] = await start(READER, "reader", "dashboard", "--listen", "127.0.0.1:0").says(/http:\S+/);
    const shown = await (await fetch(`${url}api/history?key=${encodeURIComponent(key())}`)).text();
    assert.ok(shown.includes(WRITER), shown);
  });

  it("lose an open watch and their cached certificate when their subject is removed", async () => {
    const watch = start(READER, "reader", "watch", "--prefix", `${team.namespace}/`);
    const admin = await demo.connect();
    const sees = async () => (await admin.put(key(), "seen"), watch.said().includes("seen"));
    await until("the watch sees a write", sees, WAIT_MS, { describe: async () => watch.said() });
    await applyReader([]);
    await time("until a removed subject's watch ends", () => watch.closed);
    await watch.says(/PERMISSION_DENIED/);
    assert.match(await rhea(READER, "reader", "get", key()), /PERMISSION_DENIED/);
    assert.equal(await rhea(WRITER, "app", "get", key()), "seen");
  });
});
