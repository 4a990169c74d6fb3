import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { PassThrough, Readable } from "node:stream";
import { text as readText } from "node:stream/consumers";
import { fileURLToPath } from "node:url";
import type { Admin, RecoveryOptions, RheaClient } from "@rhea/client";
import type { KubeObject } from "@rhea/operator/kube";
import { folderPerTest } from "@rhea/testkit";
import type { Target } from "../environment.js";
import { runPlugin } from "./plugin.js";

const NOW = Date.parse("2026-01-01T00:10:00Z");
const SINCE = "2026-01-01T00:00:00Z";

/** Objects by plural. */
type World = Record<string, KubeObject[]>;

function clusterStatus(): object {
  return {
    observedGeneration: 2,
    clusterId: 77,
    conditions: [
      {
        type: "Ready",
        status: "False",
        reason: "NotSettled",
        message: "2 of 3 stores serving",
        lastTransitionTime: SINCE,
      },
      {
        type: "Blocked",
        status: "True",
        reason: "Held",
        message: "demo-store-2: no image",
        lastTransitionTime: SINCE,
      },
    ],
    pd: { ready: true, leader: "demo-pd-0", list: [{ name: "demo-pd-0", ready: true }] },
    stores: [
      {
        name: "demo-store-0",
        id: 3,
        state: "Up",
        ready: true,
        leaders: 1,
        regions: 1,
        pendingPeers: 0,
        node: "node-1",
      },
      { name: "demo-store-2", state: "Pending", ready: false, message: "no image" },
    ],
    regions: { total: 1, underReplicated: 1, noQuorum: 0 },
    blocked: [{ object: "demo-store-2", reason: "no image", since: SINCE }],
    plan: [{ action: "drain demo-store-0", reason: "3 too many", proof: "3 live stores", undo: "raise it" }],
  };
}

function world(): World {
  const labels = { "rheakv.io/cluster": "demo" };
  const pod = (name: string, component: string, subdomain: string) => ({
    metadata: { name, namespace: "ns", labels: { ...labels, "app.kubernetes.io/component": component } },
    spec: { subdomain, nodeName: "node-1" },
    status: {
      phase: "Running",
      containerStatuses: [
        { name: "sidecar", restartCount: 2 },
        { name: component, restartCount: name === "demo-store-0" ? 1 : 0 },
      ],
    },
  });
  const base64 = (text: string) => Buffer.from(text).toString("base64");
  return {
    rheaclusters: [
      {
        metadata: { name: "demo", namespace: "ns", generation: 2 },
        spec: { stores: { replicas: 3 } },
        status: clusterStatus(),
      } as KubeObject,
    ],
    rheastores: ["demo-store-0", "demo-store-2"].map((name) => ({
      metadata: { name, namespace: "ns", labels },
      spec: { clusterName: "demo", ordinal: Number(name.slice(-1)) },
    })),
    pods: [pod("demo-pd-0", "pd", "demo-pd"), pod("demo-store-0", "store", "demo-stores")] as KubeObject[],
    secrets: [
      {
        metadata: { name: "demo-client", namespace: "ns" },
        data: { "ca.crt": base64("CA"), "tls.crt": base64("CERT"), "tls.key": base64("KEY") },
      } as KubeObject,
    ],
    events: [
      {
        metadata: { name: "e", creationTimestamp: SINCE },
        regarding: { name: "demo-store-2" },
        type: "Warning",
        reason: "Failed",
        note: "cannot pull",
      } as KubeObject,
    ],
    persistentvolumeclaims: [],
    nodes: [],
  };
}

describe("kubectl rhea", () => {
  let objects: World;
  /** Stands for the operator. */
  let onPoll: () => void;
  let patches: { name: string; patch: object }[];
  let targets: (Target & { readonly files: readonly string[]; readonly dialled: string | undefined })[];
  let values: Map<string, string>;
  const inFolder = folderPerTest();
  let deleted: string[];
  let planned: RecoveryOptions[];
  let silent: object[];

  beforeEach(() => {
    objects = world();
    onPoll = () => undefined;
    patches = [];
    targets = [];
    deleted = [];
    planned = [];
    silent = [];
    values = new Map();
  });

  it("explains a store by its own container, not by a sidecar", async () => {
    const containerStatuses = [
      { name: "proxy", lastState: { terminated: { exitCode: 2 } } },
      { name: "store", lastState: { terminated: { exitCode: 137, reason: "OOMKilled" } } },
    ];
    objects = { ...objects, pods: (objects["pods"] ?? []).map((pod) => ({ ...pod, status: { containerStatuses } })) };
    assert.match(JSON.stringify(await plugin(["explain", "demo", "demo-store-0"])), /code 137 \(OOMKilled\)/);
  });

  function setPdStatus(pd: object): void {
    Object.assign(objects["rheaclusters"]?.[0] ?? {}, { status: { pd: { hasLostData: false, ...pd } } });
  }

  function losePd(...states: string[]): void {
    setPdStatus({ ready: false, list: states.map((state, at) => ({ name: `demo-pd-${at}`, state })) });
    objects["pods"]?.pop();
    objects["persistentvolumeclaims"] = [{ metadata: { name: "data-demo-pd-0" } }];
  }

  async function plugin(args: readonly string[], input = "", isTerminal = false) {
    const stdout = new PassThrough();
    const stderr = new PassThrough();
    const note = (target: Target) => {
      const { caFile = "", certFile = "", keyFile = "" } = target.tls ?? target.gateway ?? {};
      const files = [caFile, certFile, keyFile].map((file) => readFileSync(file, "utf8"));
      targets.push({ ...target, files, dialled: target.dial?.("demo-store-0.demo-stores.ns.svc:7410") });
    };
    const client = {
      get: async (key: string) => (values.has(key) ? Buffer.from(values.get(key) ?? "") : undefined),
      put: async (key: string, value: Buffer) => void values.set(key, value.toString()),
      close: async () => undefined,
    } as unknown as RheaClient;
    const code = await runPlugin(args, {
      cli: {
        env: {},
        cwd: inFolder(),
        projectRoot: inFolder(),
        stdin: Readable.from([input]),
        stdout,
        stderr,
        isTerminal,
        connect: async (target) => {
          note(target);
          return client;
        },
        connectAdmin: async (target) => {
          note(target);
          const planRecovery = async (options: RecoveryOptions) => {
            planned.push(options);
            return { isNeeded: silent.length > 0, stores: silent, regions: [] };
          };
          return { planRecovery, close: () => undefined } as unknown as Admin;
        },
        now: () => 0,
        sleep: async () => onPoll(),
      },
      openKube: ({ namespace = "ns" }) => ({
        namespace,
        client: {
          find: async (resource, { name }) =>
            (objects[resource.plural] ?? []).find(({ metadata }) => metadata?.name === name) as never,
          list: async (resource) => ({ items: (objects[resource.plural] ?? []) as never[], resourceVersion: "1" }),
          create: async ({ plural }) => {
            assert.equal(plural, "selfsubjectreviews");
            return { status: { userInfo: { username: "alice", groups: [] } } } as never;
          },
          mergePatch: async (_resource, { name }, patch) => {
            patches.push({ name, patch });
            return {} as never;
          },
          delete: async (_resource, { name }) => {
            deleted.push(name);
            setPdStatus({ ready: false, hasLostData: true });
            return "gone";
          },
          podLog: async ({ name }, options) => {
            assert.equal(options.container, name.split("-")[1]);
            return `log of ${name}${options.previous ? ", the run before" : ""}\n`;
          },
        },
        forward: () => Promise.reject(new Error("not here")),
        proxy: () => Promise.reject(new Error("not here")),
        close: () => undefined,
      }),
      wallMs: () => NOW,
    });
    return { code, out: await readText(stdout.end()), err: await readText(stderr.end()) };
  }

  it("reads and writes through the stores while no pod of PD runs, and says so", async () => {
    objects["pods"]?.shift();
    const { code, err } = await plugin(["put", "demo", "a", "1"]);
    assert.deepEqual([code, values.get("a")], [0, "1"]);
    assert.match(err, /no placement driver pod is running/);
    assert.deepEqual([targets[0]?.pd, targets[0]?.stores], [[], ["demo-store-0.demo-stores.ns.svc:7410"]]);
    assert.equal((await plugin(["ctl", "demo", "stores"])).code, 4);
  });

  describe("with --user", () => {
    const declare = (status: object) =>
      (objects["rheausers"] = [
        { metadata: { name: "app", namespace: "ns" }, spec: { clusterName: "demo" }, status } as KubeObject,
      ]);
    const refused = { conditions: [{ type: "Ready", reason: "NamespaceNotAllowed", message: "label it" }] };
    for (const [args, error] of [
      ["get demo a --user=", /--user is empty/],
      ["status demo --user app", /status is for the cluster's administrator/],
      ["restart demo --user app", /restart is for the cluster's administrator/],
      ["get demo a --user admin", /RheaUser admin in namespace ns: not found, there is app .*--context/],
      ["get other a --user app", /belongs to cluster demo, not to other/],
      ["get demo a --user app", /RheaUser ns\/app has no access: NamespaceNotAllowed: label it/],
    ] as const)
      it(`refuses ${args}, and does not act as the administrator`, async () => {
        declare(refused);
        const { code, err } = await plugin(args.split(" "));
        assert.match(err, error);
        assert.deepEqual([code === 0, targets, patches], [false, [], []]);
      });

    it("uses the RheaUser's Secret at the gateway for somebody whom it does not list", async () => {
      declare({ secretName: "demo-client" });
      assert.equal((await plugin(["put", "demo", "a", "1", "--user", "app"])).code, 0);
      assert.deepEqual(targets[0]?.files, ["CA", "CERT", "KEY"]);
      assert.match(targets[0].gateway?.url ?? "", /^https:\/\/demo-gateway\./);
    });

    it("says that it needs a gateway", async () => {
      declare({ secretName: "demo-client", conditions: [{ type: "Ready", reason: "NoGateway", message: "add one" }] });
      assert.match((await plugin(["get", "demo", "a", "--user", "app"])).err, /NoGateway: add one/);
    });
  });

  it("shows conditions with their age, members, stores and what is blocked", async () => {
    const { code, out } = await plugin(["status", "demo"]);
    assert.equal(code, 0);
    for (const part of [
      "ns/demo: not Ready for 10 min",
      "2 of 3 stores serving",
      "demo-pd-0  leads",
      "demo-store-2",
      "blocked: demo-store-2: no image (for 10 min)",
    ]) {
      assert.ok(out.includes(part), `${part} is missing in:\n${out}`);
    }
  });

  it("shows the restorable window and the last verification", async () => {
    const backup = {
      destination: "s3://b",
      earliestRestorableTime: "2026-01-01T00:00:00Z",
      latestRestorableTime: "2026-01-02T00:00:00Z",
      lastVerifiedTime: new Date(NOW - 600_000).toISOString(),
    };
    Object.assign(objects["rheaclusters"]?.[0] ?? {}, { status: { backup } });
    assert.match(
      (await plugin(["status", "demo"])).out,
      /s3:..b: restorable from 2026-01-01\S+ to 2026-01-02\S+, verified 10 min ago/,
    );
  });

  it("shows a standby's lag instead of its backups", async () => {
    const standby = { role: "Standby", epoch: 2, appliedPoint: "p7", lagSeconds: 4 };
    Object.assign(objects["rheaclusters"]?.[0] ?? {}, { status: { backup: { destination: "s3://b" }, standby } });
    const { out } = await plugin(["status", "demo"]);
    assert.match(out, /role: Standby, epoch 2, 4s behind, at point p7/);
    assert.doesNotMatch(out, /no restore point/);
  });

  it("says that a change has not been seen yet", async () => {
    Object.assign(objects["rheaclusters"]?.[0]?.metadata ?? {}, { generation: 3 });
    assert.match((await plugin(["status", "demo"])).out, /has not seen the last change/);
  });

  it("prints the plan with reason, proof and undo", async () => {
    const { out } = await plugin(["plan", "demo"]);
    assert.equal(out, "drain demo-store-0\n  why:   3 too many\n  proof: 3 live stores\n  undo:  raise it\n");
  });

  it("names the change that waits when the plan is empty", async () => {
    const blocked = [{ object: "demo-store-0", reason: "the change of image is held", since: SINCE }];
    Object.assign(objects["rheaclusters"]?.[0] ?? {}, { status: { blocked, rollout: { phase: "Held" } } });
    assert.match((await plugin(["plan", "demo"])).out, /demo-store-0.*the change of image is held/);
  });

  it("explains a cluster by its abnormal conditions only", async () => {
    const conditions = ["Ready", "Reconciling", "Stalled"].map((type) => ({ type, status: "False", message: "why" }));
    Object.assign(objects["rheaclusters"]?.[0] ?? {}, { status: { conditions } });
    assert.deepEqual((await plugin(["explain", "demo"])).out.match(/^\w+=.*/gm), ["Ready=False: why"]);
  });

  it("explains a store by its state, pod and events", async () => {
    const { out } = await plugin(["explain", "demo", "demo-store-2"]);
    assert.match(out, /demo-store-2 is Pending: no image/);
    assert.match(out, /pod demo-store-2: there is none/);
    assert.match(out, /Warning {2}demo-store-2 {2}Failed: cannot pull/);
  });

  it("explains a store without the actions for one whose name starts alike", async () => {
    const plan = ["demo-store-2", "demo-store-20"].map((name) => ({ action: `drain ${name}`, reason: "asked" }));
    Object.assign(objects["rheaclusters"]?.[0] ?? {}, { status: { ...clusterStatus(), plan } });
    const { out } = await plugin(["explain", "demo", "demo-store-2"]);
    assert.deepEqual(out.match(/^next: .*/gm), ["next: drain demo-store-2: asked"]);
  });

  it("names the clusters that there are when one is not found", async () => {
    const { code, err } = await plugin(["status", "other"]);
    assert.equal(code === 0, false);
    assert.match(err, /RheaCluster other in namespace ns: not found, there is demo/);
  });

  it("drains through the store's record, and takes it back", async () => {
    assert.equal((await plugin(["drain", "demo", "demo-store-0", "--no-wait"])).code, 0);
    assert.deepEqual(patches, [{ name: "demo-store-0", patch: { spec: { drain: true } } }]);
    const undone = await plugin(["undo", "demo", "demo-store-0"]);
    assert.match(undone.out, /raise spec.stores.replicas/); // nobody had asked for a drain
    assert.equal(patches.length, 1);
    assert.match((await plugin(["drain", "demo", "demo-store-7"])).err, /there is demo-store-0, demo-store-2/);
  });

  it("waits until a drained store is removed, and fails if the time is over or the operator is paused", async () => {
    const drain = (...flags: string[]) => plugin(["drain", "demo", "demo-store-0", ...flags]);
    Object.assign(objects["rheastores"]![0]!, { spec: { drain: true } });
    assert.match((await drain("--wait", "0s")).err, /DEADLINE_EXCEEDED.*2 of 3 stores serving/);
    Object.assign(objects["rheaclusters"]![0]!, { spec: { mode: "Paused" } });
    assert.match((await drain()).err, /OPERATION_REFUSED.*spec.mode is Paused/);
    Object.assign(objects["rheaclusters"]![0]!, { spec: {} });
    onPoll = () => void objects["rheastores"]!.shift();
    assert.deepEqual(
      [(await drain()).out, objects["rheastores"]!.length],
      ["demo-store-0 is drained and removed\n", 1],
    );
  });

  it("waits until a restart has replaced every pod, although the cluster is still said to be Ready", async () => {
    Object.assign(objects["rheaclusters"]![0]!, { status: { conditions: [{ type: "Ready", status: "True" }] } });
    const old = [...objects["pods"]!];
    onPoll = () => void Object.assign(old.pop()!.metadata!, { uid: "new" });
    assert.deepEqual([(await plugin(["restart", "demo"])).out, old.length], ["demo is restarted and Ready\n", 0]);
  });

  it("asks for a restart by an annotation with the time", async () => {
    await plugin(["restart", "demo", "--no-wait"]);
    const at = new Date(NOW).toISOString();
    assert.deepEqual(patches, [
      { name: "demo", patch: { metadata: { annotations: { "rheakv.io/restarted-at": at } } } },
    ]);
  });

  it("runs rheactl's commands with the cluster's certificate, id and pod addresses, and leaves no key behind", async () => {
    assert.equal((await plugin(["put", "demo", "a", "1"])).code, 0);
    assert.equal((await plugin(["get", "demo", "a"])).out, "1\n");
    const [target] = targets;
    assert.deepEqual(target?.pd, ["demo-pd-0.demo-pd.ns.svc:7400"]);
    assert.equal(target.clusterId, 77);
    assert.deepEqual(target.files, ["CA", "CERT", "KEY"]);
    assert.match(target.dialled ?? "", /^unix:/);
    assert.equal(existsSync(target.tls?.keyFile ?? ""), false);
  });

  it("passes options of rheactl's commands on, and their exit codes back", async () => {
    values.set("a", "1");
    assert.equal((await plugin(["get", "demo", "a", "--base64"])).out, "MQ==\n");
    assert.equal((await plugin(["get", "demo", "absent"])).code, 1);
  });

  it("uses a --timeout after the name, and refuses flags that name another cluster", async () => {
    await plugin(["put", "demo", "a", "1", "--timeout", "1m"]);
    assert.equal(targets[0]?.timeoutMs, 60_000);
    assert.match((await plugin(["export", "demo", "--pd", "127.0.0.1:1"])).err, /--pd cannot be used here/);
  });

  it("passes apply and diff on with their folder @slow", async () => {
    const folder = fileURLToPath(new URL(".", import.meta.url));
    for (const command of ["apply", "diff"])
      assert.match((await plugin([command, "demo", "-R", "-f", folder])).err, /has no .yaml, .yml or .json file\n/);
  });

  it("passes watch on, which refuses a key together with a range", async () => {
    const { code, err } = await plugin(["watch", "demo", "a", "--prefix", "a"]);
    assert.match(err, /watch: specify a key or a range/);
    assert.equal(code, 2);
  });

  it("runs many commands of a shell over one connection", async () => {
    const { code, out } = await plugin(["shell", "demo"], "put a 'b c'\nget a\n\nget 'oops\nget a\nexit\nget never\n");
    assert.equal(code, 0);
    assert.equal(out, "b c\nb c\n");
    assert.equal(targets.length, 1);
  });

  it("prints every result and error as JSON when -o comes before or after the command", async () => {
    const commands = ["status", "plan", "explain", "recover", "report"].map((command) => [command, "demo"]);
    for (const args of [
      ...commands,
      ["restart", "demo", "--no-wait"],
      ["drain", "demo", "demo-store-0", "--no-wait"],
      ["undo", "demo", "demo-store-0"],
    ]) {
      const { out } = await plugin(["-o", "json", ...args]);
      assert.equal(typeof JSON.parse(out), "object");
      assert.equal((await plugin([...args, "-o", "json"])).out, out);
    }
    for (const name of ["demo", "other"])
      assert.match((await plugin(["get", name, "nope", "-o", "json"])).err, /^\{"error":\{"code":"NOT_FOUND"/);
    assert.equal((await plugin(["-o", "yaml", "put", "demo", "a", "1"])).out, 'key: "a"\nbytes: 1\n');
  });

  it("gives each client of check a connection of its own", async () => {
    await plugin(["check", "demo", "--clients", "3"]);
    assert.equal(targets.length, 3);
  });

  it("says that nothing needs recovery while every region has a quorum", async () => {
    assert.match((await plugin(["recover", "demo"])).out, /every region has a quorum \(1 in total\)/);
  });

  it("plans a recovery on a terminal, and gives scripts and -o json the report without connecting", async () => {
    await plugin(["recover", "demo"], "recover\n");
    const { out } = await plugin(["recover", "demo", "-o", "json"], "", true);
    assert.deepEqual([Object.keys(JSON.parse(out) as object), targets], [["regions", "missingStores"], []]);
    await plugin(["recover", "demo"], "", true);
    assert.equal(planned.length, 1);
  });

  it("passes the flags of a recovery on", async () => {
    const { code } = await plugin([
      "recover",
      "demo",
      "--yes",
      "--lost",
      "a,b",
      "--from-copies",
      "--revision-margin=7",
      "--sequence-margin=0",
    ]);
    assert.deepEqual(
      [code, planned],
      [0, [{ lost: ["a", "b"], fromCopies: true, revisionMargin: 7, sequenceMargin: 0 }]],
    );
  });

  it("does not let --yes declare a store lost that may only be starting", async () => {
    silent = [0, 1].map((storeId) => ({ storeId, name: `demo-store-${storeId}`, state: "lost", isDiskLost: false }));
    objects["persistentvolumeclaims"] = [{ metadata: { name: "data-demo-store-0" } }];
    const { err } = await plugin(["recover", "demo", "--namespace=ns", "--yes"]);
    assert.match(err, /may still have their data: demo-store-0; /);
    assert.match(err, /run: kubectl rhea recover demo --namespace=ns --yes --lost=demo-store-0,demo-store-1\n/);
  });

  it("resets a PD whose majority lost its disks, only once that is confirmed", async () => {
    losePd("Starting", "Dead", "Dead");
    assert.match((await plugin(["recover", "demo", "--dry-run", "--yes"])).err, /data-demo-pd-0/);
    assert.match((await plugin(["recover", "demo"], "no\n", true)).err, /nothing was changed/);
    assert.match((await plugin(["recover", "demo", "--yes", "--wait", "soon"])).err, /INVALID_ARGUMENT/);
    await plugin(["recover", "demo", "--yes", "--abort"]);
    assert.equal(deleted.length, 0);
    for (let run = 0; run < 2; run++) await plugin(["recover", "demo", "--yes"]);
    assert.deepEqual([deleted, planned.length], [["data-demo-pd-0", "demo-pd-0"], 2]);
  });

  it("needs --reset-pd for members that may return, and never resets a PD with a leader", async () => {
    assert.match((await plugin(["recover", "demo", "--reset-pd"], "reset\n")).err, /has no effect/);
    losePd("Starting", "Starting", "Dead");
    assert.match((await plugin(["recover", "demo", "--yes"])).err, /add --reset-pd/);
    assert.equal(deleted.length, 0);
    assert.equal((await plugin(["recover", "demo", "--yes", "--reset-pd"])).code, 0);
    assert.equal(deleted.length, 2);
  });

  it("deletes nothing if the operator cannot report an empty PD", async () => {
    losePd();
    setPdStatus({ ready: false, hasLostData: undefined });
    assert.match((await plugin(["recover", "demo", "--yes", "--reset-pd"])).err, /older than this plugin/);
    assert.equal(deleted.length, 0);
  });

  it("collects a report with the logs of runs before, and without secrets", async () => {
    const { out } = await plugin(["report", "demo"]);
    const root = out.trim();
    const files = readdirSync(root).sort();
    assert.deepEqual(files, [
      ...["demo-pd-0.log", "demo-store-0.log", "demo-store-0.previous.log", "events.json", "nodes.json"],
      ...["persistentvolumeclaims.json", "pods.json", "rheacluster.json", "rheastores.json"],
    ]);
    for (const file of files) assert.doesNotMatch(readFileSync(join(root, file), "utf8"), /S0VZ|KEY/);
  });
});
