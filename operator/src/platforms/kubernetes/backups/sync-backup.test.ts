import assert from "node:assert/strict";
import { silentLogger } from "@rhea/common";
import { Registry } from "prom-client";
import type { RheaClusterSpec } from "../../../api/index.js";
import { withBackupConditions } from "../../../backup/index.js";
import { RESOURCES } from "../../../kube/index.js";
import type { PdView } from "../../../plan/index.js";
import { secretData, selectorOf } from "../../../specs/index.js";
import { CLUSTERS } from "../deps.js";
import { ReconcilerState } from "../reconciler-state.js";
import { createPlatformMetrics } from "../metrics.js";
import type { ReconcileContext } from "../reconcile-context.js";
import { isSubset } from "../subset.js";
import { containerWith, jobPodStatus, makeFixture, metadataOf } from "../testing/platform-fixture.js";
import { withUndoneAgent } from "./agent-settings.js";
import { syncBackup } from "./sync-backup.js";

const backup = { destination: { s3: { url: "s3://b/demo", credentialsSecret: "bucket" } } };
const TIME = "2026-05-01T12:00:00.000Z";

/** A healthy cluster. `reconcile` returns its conditions as `status reason: message`. */
function setUp(spec: Partial<RheaClusterSpec>, restoreGate?: PdView["restoreGate"]) {
  const api = makeFixture(spec);
  const status = {
    conditions: [{ type: "Ready", status: "True" }],
    containerStatuses: [containerWith({ ready: true })],
  };
  api.put(RESOURCES.pods, { metadata: metadataOf("demo-store-0"), status });
  const data = secretData({ AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "secret" });
  api.put(RESOURCES.secrets, { metadata: { name: "bucket", namespace: "ns" }, data });
  const environment = {
    restoreGate,
    restoredFrom: undefined as string | undefined,
    hasView: true,
    view: {} as Partial<PdView>,
    nowMs: 0,
    report: {},
  };
  const [reconcilerState, registry] = [new ReconcilerState("cluster-1"), new Registry()];
  const events: string[] = [];
  const deps = {
    events: { record: ({ reason }: { reason: string }) => void events.push(reason) },
    ...api,
    logger: silentLogger,
    metrics: createPlatformMetrics(registry),
    connectPd: () => ({ endRestore: async () => void (environment.restoreGate = undefined) }),
    readAgentStatus: () => Promise.resolve(environment.report),
  };
  const reconcile = async () => {
    api.writes.splice(0);
    const objects = api.objects();
    const plan = {
      mode: objects.desired.mode,
      status: {
        conditions: [...status.conditions, { type: "Stalled", status: "False" }, { type: "Available", status: "True" }],
      },
    };
    const observed = {
      view: environment.hasView
        ? {
            isBootstrapped: true,
            restoreGate: environment.restoreGate,
            restoredFrom: environment.restoredFrom,
            ...environment.view,
          }
        : undefined,
    };
    const times = { nowMs: environment.nowMs, wallMs: Date.parse(TIME) + environment.nowMs };
    const input = {
      deps,
      reconcilerState,
      objects,
      plan,
      observed,
      times,
      writer: api.writer,
    } as unknown as ReconcileContext;
    const outcome = await syncBackup(input);
    const { conditions } = withUndoneAgent(withBackupConditions(input.plan, outcome.conditions), outcome.undone).status;
    api.edit(CLUSTERS, "demo", { status: { conditions, backup: outcome.status, standby: null } });
    if (outcome.standby) api.edit(CLUSTERS, "demo", { status: { standby: outcome.standby } });
    return conditions.map((each) => `${each.type}=${each.status} ${each.reason}: ${each.message}`).join("\n");
  };
  return { api, environment, reconcile, registry, events };
}

describe("a fixed source in spec.restoreFrom", () => {
  const elsewhere = { s3: { url: "s3://other/demo", credentialsSecret: "bucket" } };
  for (const restoreFrom of [{ id: "p1" }, { source: elsewhere, id: "p1" }])
    it(`is restored only after a check of the destination (${Object.keys(restoreFrom).join()})`, async () => {
      const { api, environment, reconcile } = setUp({ backup, restoreFrom }, "closed");
      const args = () => api.get(RESOURCES.pods, "demo-restore")?.spec?.containers[0]?.args?.join(" ") ?? "";
      const isHere = !("source" in restoreFrom);
      await reconcile();
      assert.match(args(), new RegExp(`--from=${backup.destination.s3.url} .*--bootstrap=check`));
      assert.equal(args().includes("--id=p1"), isHere);
      api.edit(RESOURCES.pods, "demo-restore", jobPodStatus(1, "error ALREADY_EXISTS: set --supersede-cluster=2\n"));
      assert.match(await reconcile(), /Stalled=True BackupsExist: .*supersedeClusterId: 2; .* remove .*restoreFrom.id/);
      environment.view = { ...environment.view, hasRestoreBegun: true };
      await reconcile();
      await reconcile();
      assert.match(args(), new RegExp(`--from=${(isHere ? backup.destination : elsewhere).s3.url} .*--id=p1`));
      assert.doesNotMatch(args(), /--bootstrap/);
    });
});

describe("a change of spec.backup", () => {
  const ARCHIVING = { completedRounds: 1, latestRestorableTime: TIME };

  /** Changes the endpoint of a healthy agent, and starts its successor. */
  async function change() {
    const fixture = setUp({ backup });
    const { api, environment, reconcile } = fixture;
    api.put(RESOURCES.services, { metadata: metadataOf("demo-stores") });
    const run = async (report: object, ms = 0) => {
      environment.report = {};
      await reconcile();
      await reconcile();
      api.edit(RESOURCES.pods, "demo-backup", jobPodStatus());
      Object.assign(environment, { report, nowMs: environment.nowMs + 5_000 });
      await reconcile();
      environment.nowMs += ms;
      return reconcile();
    };
    await run(ARCHIVING);
    api.edit(CLUSTERS, "demo", { spec: { backup: { destination: { s3: { endpoint: "http://127.0.0.1:1" } } } } });
    const isChanged = () => JSON.stringify(api.get(RESOURCES.pods, "demo-backup")?.spec).includes("127.0.0.1:1");
    return { ...fixture, run, isChanged };
  }

  it("is undone if the agent fails before it has archived, and tried again later", async () => {
    const { run, isChanged, events, environment } = await change();
    await run({ error: "connection refused" }, 30_000);
    assert.deepEqual(events, ["BackupFailed"]);
    const conditions = await run(ARCHIVING);
    assert.match(conditions, /Stalled=True RolloutFailed: backup: .* is undone.*connection refused/);
    assert.match(conditions, /BackupHealthy=True/);
    assert.equal(isChanged(), false);
    environment.nowMs += 600_000;
    assert.match(await run(ARCHIVING), /Stalled=False/);
    assert.equal(isChanged(), true);
  });

  it("stays through a long first backup, and through failures after it", async () => {
    const { run, isChanged } = await change();
    await run({ completedRounds: 0 }, 3_600_000);
    await run(ARCHIVING);
    assert.match(await run({ error: "connection refused" }, 60_000), /Stalled=False/);
    assert.equal(isChanged(), true);
  });
});

describe("spec.backup", () => {
  it("labels a running agent with the commonMetadata, without a restart", async () => {
    const { api, reconcile } = setUp({ backup });
    await reconcile();
    api.edit(CLUSTERS, "demo", { spec: { commonMetadata: { labels: { team: "a" } } } });
    await reconcile();
    assert.deepEqual(api.writes, ["apply networkpolicies demo.backup", "patch pods demo-backup"]);
    assert.equal(api.get(RESOURCES.pods, "demo-backup")?.metadata?.labels?.["team"], "a");
  });

  it("replaces the agent for another imagePullPolicy only if it waits for its image", async () => {
    const { api, reconcile } = setUp({ backup, imagePullPolicy: "Never" });
    await reconcile();
    api.edit(CLUSTERS, "demo", { spec: { imagePullPolicy: null } });
    await reconcile();
    assert.equal(api.writes.length, 0);
    const container = containerWith({ name: "backup", state: { waiting: { reason: "ErrImageNeverPull" } } });
    api.edit(RESOURCES.pods, "demo-backup", { status: { containerStatuses: [container] } });
    await reconcile();
    assert.deepEqual(api.writes, ["delete pods demo-backup"]);
  });

  it("restarts an agent that has given way to a former pod's", async () => {
    const { api, environment, reconcile } = setUp({ backup });
    await reconcile();
    api.edit(RESOURCES.pods, "demo-backup", jobPodStatus());
    environment.report = { standby: { role: "Primary", reason: "Failed", isAgentReplaced: true } };
    await reconcile();
    assert.deepEqual(api.writes, ["delete pods demo-backup"]);
    await reconcile();
    assert.deepEqual(api.writes, ["create pods demo-backup"]);
  });

  it("runs one agent that no selector of members matches, and then writes nothing", async () => {
    const { api, reconcile } = setUp({ backup });
    await reconcile();
    assert.deepEqual(api.writes, ["apply networkpolicies demo.backup", "create pods demo-backup"]);
    assert.ok(api.get(RESOURCES.pods, "demo-backup")?.spec?.containers[0]?.args?.includes("--retention=7d"));
    const labels = api.get(RESOURCES.pods, "demo-backup")?.metadata?.labels;
    for (const component of ["pd", "store"] as const)
      assert.ok(!isSubset(selectorOf({ name: "demo" }, component), labels));
    await reconcile();
    assert.deepEqual(api.writes, []);
  });

  it("passes the bucket's settings on, and stays healthy with the agent's warning", async () => {
    const serverSideEncryption = { algorithm: "aws:kms", kmsKeyId: "k" } as const;
    const s3 = {
      ...backup.destination.s3,
      addressingStyle: "Virtual",
      proxy: "http://p",
      serverSideEncryption,
    } as const;
    const { api, environment, reconcile } = setUp({
      backup: { destination: { s3 }, fullBases: true, verifyInterval: "1h", fullVerifyInterval: "30d" },
    });
    await reconcile();
    const args = api.get(RESOURCES.pods, "demo-backup")?.spec?.containers[0]?.args?.join(" ") ?? "";
    assert.match(args, /--s3-addressing-style=virtual --s3-proxy=http:..p --s3-sse=aws:kms --s3-sse-kms-key-id=k /);
    assert.match(args, /--full-bases --verify-interval=1h --full-verify-interval=30d /);
    api.edit(RESOURCES.pods, "demo-backup", jobPodStatus());
    environment.report = { latestRestorableTime: TIME, warning: "expired backups remain" };
    environment.nowMs += 60_000;
    assert.match(await reconcile(), /BackupHealthy=True Archiving: .*; expired backups remain/);
  });

  for (const [what, resource, name, patch] of [
    ["a changed Secret", RESOURCES.secrets, "bucket", { data: secretData({ AWS_ACCESS_KEY_ID: "new" }) }],
    ["a new image", CLUSTERS, "demo", { status: { image: "rhea:2" } }],
    ["other user IDs", CLUSTERS, "demo", { spec: { userIds: "Platform" } }],
    ["its removal from the spec", CLUSTERS, "demo", { spec: { backup: null } }],
    ["an eviction", RESOURCES.pods, "demo-backup", { status: { phase: "Failed" } }],
  ] as const)
    it(`deletes the agent after ${what}`, async () => {
      const { api, reconcile } = setUp({ backup });
      await reconcile();
      api.edit(resource, name, patch);
      await reconcile();
      assert.deepEqual(api.writes, ["delete pods demo-backup"]);
    });

  for (const [change, cause] of [
    [{ destination: { encryptionKeySecret: "nope" } }, "Secret nope does not exist"],
    [{ destination: { encryptionKeySecret: "bucket" } }, "Secret bucket has no entry named key"],
    [{ destination: { s3: null, directory: { path: "a" } } }, "directory.claimName is required"],
    [{ podTemplate: { spec: { restartPolicy: "Never" } } }, "podTemplate.spec.restartPolicy cannot be set"],
  ] as const)
    it(`keeps the agent and Ready, and reports: ${cause}`, async () => {
      const { api, reconcile, registry } = setUp({ backup });
      await reconcile();
      api.edit(CLUSTERS, "demo", { spec: { backup: change } });
      assert.match(await reconcile(), new RegExp(`Ready=True[^]*BackupHealthy=False AgentFailed: ${cause}`));
      assert.deepEqual(api.writes, []);
      assert.match(await registry.metrics(), /backup_failing{.*} 1[^]*latest_restorable_timestamp_seconds{.*} 0/);
    });

  it("moves the window once a minute, shows an error at once, and notices an old point", async () => {
    const { api, environment, reconcile } = setUp({ backup });
    await reconcile();
    api.edit(RESOURCES.pods, "demo-backup", jobPodStatus());
    const published = new Set();
    for (; environment.nowMs <= 130_000; environment.nowMs += 10_000) {
      environment.report = { latestRestorableTime: new Date(Date.parse(TIME) + environment.nowMs).toISOString() };
      assert.match(await reconcile(), /BackupHealthy=True/);
      published.add(api.objects().object.status?.backup?.latestRestorableTime);
    }
    assert.equal(published.size, 3);
    environment.report = { error: "access denied" };
    assert.match(await reconcile(), /BackupFailed: access denied/);
    Object.assign(environment, { report: { latestRestorableTime: "soon" }, nowMs: 600_000 });
    assert.match(await reconcile(), /BackupStale: .*12:02:00/);
  });
});

describe("spec.restoreFrom", () => {
  it("withholds Ready, reports a failure, retries a corrected spec, and starts the agent last", async () => {
    const { api, environment, reconcile } = setUp({ backup, restoreFrom: { id: "typo" } }, "closed");
    assert.match(await reconcile(), /Ready=False Restoring/);
    api.edit(RESOURCES.pods, "demo-restore", jobPodStatus(1, "reading\nerror NOT_FOUND: no point typo\n"));
    assert.match(await reconcile(), /Stalled=True RestoreFailed: NOT_FOUND: no point typo/);
    api.edit(CLUSTERS, "demo", { spec: { restoreFrom: { id: "p1" } } });
    await reconcile();
    await reconcile();
    assert.ok(api.get(RESOURCES.pods, "demo-restore")?.spec?.containers[0]?.args?.includes("--id=p1"));
    api.edit(
      RESOURCES.pods,
      "demo-restore",
      jobPodStatus(0, JSON.stringify({ id: "p1", time: TIME, warnings: ["a is skipped"] })),
    );
    environment.restoreGate = undefined;
    environment.restoredFrom = "p1";
    await reconcile();
    assert.deepEqual(api.writes, ["delete pods demo-restore", "create pods demo-backup"]);
    assert.match(await reconcile(), /Ready=True[^]*Restored=True Restored: restored point p1/);
    assert.match(await reconcile(), /warning: a is skipped; [^;]* remove restoreFrom.id$/m);
    api.edit(CLUSTERS, "demo", { spec: { restoreFrom: { id: null } } });
    assert.match(await reconcile(), /warning: a is skipped$/m);
  });

  it("names every field that would select old data for a later restore", async () => {
    const { reconcile } = setUp({
      backup,
      restoreFrom: { source: backup.destination, sourceClusterId: 7, time: TIME },
    });
    assert.match(await reconcile(), /remove restoreFrom.source, restoreFrom.sourceClusterId, restoreFrom.time$/m);
  });

  for (const remedy of ["restored", "accepted"])
    it(`does not archive a cluster that opened halfway until it is ${remedy}`, async () => {
      const { api, environment, reconcile } = setUp({ backup, restoreFrom: {} }, "closed");
      await reconcile();
      environment.restoreGate = undefined;
      for (const hasView of [true, false, true]) {
        environment.hasView = hasView;
        assert.match(await reconcile(), /Ready=False[^]*Stalled=True[^]*Restored=False RestoreIncomplete/);
        assert.deepEqual([...api.caches.pods.store.keys()], ["ns/demo-store-0"]);
      }
      if (remedy === "restored") environment.restoredFrom = "p1";
      else api.edit(CLUSTERS, "demo", { spec: { restoreFrom: null } });
      assert.match(await reconcile(), /Ready=True/);
      assert.deepEqual(api.writes, ["create pods demo-backup"]);
    });

  it("does nothing to an existing cluster without a status, or during a user's restore", async () => {
    const { api, environment, reconcile } = setUp({ restoreFrom: { source: backup.destination } });
    environment.hasView = false;
    assert.match(await reconcile(), /Restored=Unknown/);
    environment.hasView = true;
    assert.match(await reconcile(), /Restored=True AlreadyInitialized/);
    environment.restoreGate = "manual";
    assert.match(await reconcile(), /Ready=False ManualRestore/);
    assert.equal(api.caches.pods.store.size + api.caches.networkpolicies.store.size, 1);
  });

  it("starts nothing in mode Plan", async () => {
    for (const gate of ["closed", undefined] as const) {
      const { api, reconcile } = setUp({ backup, restoreFrom: {}, mode: "Plan" }, gate);
      await reconcile();
      assert.deepEqual(api.writes, []);
    }
  });
});

describe("a new cluster with spec.backup", () => {
  const argsOf = ({ api }: ReturnType<typeof setUp>) =>
    api.get(RESOURCES.pods, "demo-restore")?.spec?.containers[0]?.args?.join(" ") ?? "";

  it("stays closed and archives nothing beside a former cluster's backups, until they are superseded", async () => {
    const fixture = setUp({ backup }, "closed");
    const { api, environment, reconcile } = fixture;
    assert.match(await reconcile(), /Ready=False CheckingBackups/);
    api.edit(RESOURCES.pods, "demo-restore", jobPodStatus(1, "error UNAVAILABLE: no answer"));
    assert.match(await reconcile(), /Stalled=True CheckFailed: .*no answer/);
    api.edit(
      RESOURCES.pods,
      "demo-restore",
      jobPodStatus(1, "error ALREADY_EXISTS: set --bootstrap=if-exists or --supersede-cluster=7"),
    );
    assert.match(
      await reconcile(),
      /Stalled=True BackupsExist: .*restoreFrom: { ifExists: true } or backup.supersedeClusterId: 7/,
    );
    api.edit(CLUSTERS, "demo", { spec: { backup: { supersedeClusterId: 7 } } });
    await reconcile();
    await reconcile();
    assert.match(argsOf(fixture), /--bootstrap=empty --supersede-cluster=7/);
    assert.equal(api.get(RESOURCES.pods, "demo-backup"), undefined);
    environment.restoreGate = undefined;
    assert.doesNotMatch(await reconcile(), /Ready=False|Restored/);
    assert.deepEqual(api.writes, ["delete pods demo-restore", "create pods demo-backup"]);
  });

  it("names ifExists for an empty location, and then reports an empty start", async () => {
    const fixture = setUp({ backup, restoreFrom: {} }, "closed");
    const { api, environment, reconcile } = fixture;
    await reconcile();
    api.edit(
      RESOURCES.pods,
      "demo-restore",
      jobPodStatus(1, '{"hasNoBackups":true}\nerror NOT_FOUND: s3://b/demo has no backups'),
    );
    assert.match(await reconcile(), /set restoreFrom.ifExists: true/);
    api.edit(CLUSTERS, "demo", { spec: { restoreFrom: { ifExists: true } } });
    await reconcile();
    await reconcile();
    assert.match(argsOf(fixture), /--bootstrap=if-exists/);
    Object.assign(environment, { restoreGate: undefined, restoredFrom: "none" }); // as released PDs store it
    await reconcile();
    assert.match(await reconcile(), /Ready=True[^]*Restored=True StartedEmpty/);
  });
});

describe("spec.standby", () => {
  const FOLLOWING = { role: "Standby", epoch: 1, reason: "Following", message: "", appliedTime: TIME };

  /** A new standby whose agent has taken the gate over. */
  async function following() {
    const fixture = setUp({ backup, restoreFrom: { ifExists: true }, standby: { enabled: true } }, "closed");
    const { api, environment, reconcile } = fixture;
    const report = (standby: object) => {
      api.edit(RESOURCES.pods, "demo-backup", jobPodStatus());
      Object.assign(environment, { report: { standby, completedRounds: 0 }, nowMs: environment.nowMs + 5_000 });
      return reconcile();
    };
    const edit = async (spec: object) => {
      api.edit(CLUSTERS, "demo", { spec });
      await reconcile();
      return reconcile();
    };
    assert.match(await reconcile(), /Ready=False Starting/);
    assert.deepEqual(api.writes, ["apply networkpolicies demo.backup", "create pods demo-backup"]);
    environment.restoreGate = "standby";
    assert.match(await report(FOLLOWING), /Ready=True.*BackupHealthy=Unknown Standby.*Primary=False Following/s);
    const args = () => api.get(RESOURCES.pods, "demo-backup")?.spec?.containers[0]?.args?.join(" ");
    return { ...fixture, report, edit, args };
  }

  it("is promoted by its agent alone, and never restores", async () => {
    const { api, environment, edit, report, args, events } = await following();
    assert.match(args() ?? "", / --standby /);
    for (const hasView of [false, true]) {
      environment.hasView = hasView;
      assert.match(await edit({ standby: { enabled: false, failoverFromEpoch: 1 } }), /Ready=False Starting/);
      assert.equal(api.get(RESOURCES.pods, "demo-restore"), undefined);
    }
    assert.match(args() ?? "", /7d --failover-from-epoch=1 /);
    environment.restoreGate = undefined;
    const promoted = { role: "Primary", epoch: 2, promotedFromPoint: "p1" };
    assert.match(await report({ ...promoted, reason: "Serving" }), /Ready=True.*Primary=True Serving/s);
    assert.deepEqual([api.objects().object.status?.standby, events], [promoted, ["Standby", "Primary"]]);
  });

  it("is Ready in a drill, which is never archived, and not while that begins or ends", async () => {
    const { api, environment, edit, report, args, registry } = await following();
    await edit({ standby: { enabled: true, drill: true, sequenceMargin: 5 } });
    assert.match(await report(FOLLOWING), /Ready=False Starting/);
    assert.match(args() ?? "", / --standby --drill (?!--sequence)/);
    Object.assign(environment, { restoreGate: undefined, restoredFrom: "drill" });
    const drill = { ...FOLLOWING, role: "Drill", reason: "Drill", message: "turn off --drill" };
    for (const hasView of [true, false]) {
      environment.hasView = hasView;
      assert.match(
        await report(drill),
        /Ready=True.*BackupHealthy=Unknown Standby.*Primary=False Drill: turn off standby.drill/s,
      );
    }
    assert.equal(api.objects().object.status?.standby?.role, "Drill");
    assert.doesNotMatch(await registry.metrics(), /^rhea_cluster_backup/m);
    await edit({ standby: { enabled: false, drill: null, failoverFromEpoch: 1 } });
    assert.match(await report(drill), /Ready=False Starting/);
    assert.match(args() ?? "", /--failover-from-epoch=1 --sequence-margin=5 /);
  });

  it("keeps showing the lag when the agent is dead, and has no backup metrics", async () => {
    const { api, environment, reconcile, registry } = await following();
    environment.nowMs = 600_000;
    assert.match(await reconcile(), /Ready=False Lagging/);
    api.edit(RESOURCES.pods, "demo-backup", jobPodStatus(1, "error NOT_FOUND: no such bucket"));
    environment.nowMs = 700_000;
    assert.match(await reconcile(), /Stalled=True AgentFailed: .*no such bucket/);
    assert.equal(api.objects().object.status?.standby?.lagSeconds, 700);
    const metrics = await registry.metrics();
    assert.match(metrics, new RegExp(`^rhea_cluster_standby_applied.* ${Date.parse(TIME) / 1000}$`, "m"));
    assert.doesNotMatch(metrics, /^rhea_cluster_backup/m);
  });

  it("refreshes the applied point twice a minute", async () => {
    const { api, report } = await following();
    const statuses = new Set<string>();
    for (let point = 1; point <= 11; point++) {
      await report({ ...FOLLOWING, appliedPoint: `p${point}` });
      statuses.add(JSON.stringify(api.objects().object.status));
    }
    assert.deepEqual([statuses.size, api.objects().object.status?.standby?.appliedPoint], [2, "p6"]);
  });

  it("stalls when fenced, and names fields for flags", async () => {
    const { edit, report, registry } = await following();
    await edit({ standby: null });
    const conditions = await report({ role: "Fenced", reason: "Superseded", message: "turn on --standby" });
    assert.match(conditions, /Stalled=True Superseded: turn on standby.enabled/);
    assert.match(await registry.metrics(), /^rhea_cluster_standby_fenced.* 1$/m);
  });

  it("is not Ready while a primary waits for its successor", async () => {
    const { environment, report, registry } = await following();
    environment.restoreGate = undefined;
    const conditions = await report({ role: "Primary", reason: "WaitingForStandby" });
    assert.match(conditions, /Ready=False WaitingForStandby.*Primary=True/s);
    assert.match(await registry.metrics(), /^rhea_cluster_standby_switchover_pending.* 1$/m);
  });

  it("keeps its agent without spec.backup, and asks for it", async () => {
    const { edit, args } = await following();
    assert.match(await edit({ standby: null, backup: null, restoreFrom: null }), /Stalled=True.*put spec.backup back/);
    assert.ok(args());
  });

  it("suspends without waiting for a last point", async () => {
    const { edit, args } = await following();
    assert.match(await edit({ suspend: true }), /BackupHealthy=Unknown Suspended.*Primary=False Suspended/s);
    assert.equal(args(), undefined);
  });

  it("does not replace a primary's agent for enabled: false", async () => {
    const { api, reconcile } = setUp({ backup });
    await reconcile();
    api.edit(CLUSTERS, "demo", { spec: { standby: { enabled: false } } });
    await reconcile();
    assert.deepEqual(api.writes, []);
  });
});
