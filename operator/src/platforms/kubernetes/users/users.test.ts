import assert from "node:assert/strict";
import { subjectId } from "@rhea/common";
import { RevocationList } from "@rhea/proto";
import { createRandom } from "@rhea/testkit";
import type { RheaUserSpec } from "../../../api/index.js";
import { RESOURCES } from "../../../kube/index.js";
import { CLUSTERS } from "../deps.js";
import { admitUsers, type Admission, type AdmissionInput } from "./admit.js";
import type { Claim } from "./team-user.js";
import { TEAMS, startTeams, type TeamsFixture } from "./testing/teams-fixture.js";

const APP = "billing/app";
const GI = 2 ** 30;
const write = (prefix: string) => ({ grants: [{ prefix, access: "write" as const }] });
const read = (prefix: string) => ({ prefix, access: "read" as const });

async function withApp(spec: Partial<RheaUserSpec> = {}, cluster: Parameters<typeof startTeams>[0] = {}) {
  const fixture = await startTeams(cluster);
  assert.equal(fixture.readiness.splice(0).at(-1), "True");
  fixture.apply(APP, spec);
  await fixture.settle();
  return fixture;
}

describe("a RheaUser @slow", () => {
  it("gets its namespace's prefix, the largest quota and one Secret, while the cluster stays Ready", async () => {
    const fixture = await withApp({ serviceAccounts: [{ name: "web" }] });
    const sharedQuota = { prefix: "billing/", bytes: GI };
    const name = fixture.status(APP)?.userName ?? "";
    assert.match(name, /^app\.billing\.[0-9a-f]{8}$/);
    const grants = [...write("billing/").grants, read(".rheadata/billing/")];
    const subjects = { ids: [subjectId({ kind: "User", name: "system:serviceaccount:billing:web" })] };
    assert.deepEqual(fixture.pd.users, [{ name, grants, quotaBytes: GI, sharedQuota, subjects }]);
    assert.match(fixture.health(APP), /^Ready Ready/);
    const secret = fixture.secret("billing/app-rhea");
    assert.equal(secret["endpoints"], "https://demo-gateway.ns.svc");
    assert.match(secret["cluster.json"] ?? "", /demo-pd\.ns\.svc/);
    assert.ok(fixture.accepts(secret["tls.crt"]));
    const serviceAccounts = [{ namespace: "billing", name: "web" }];
    assert.deepEqual(fixture.gatewayUsers(), [{ name, serviceAccounts }]);
    assert.ok(!fixture.readiness.includes("False"));
  });

  it("is refused what lies beyond the bound, with the cause", async () => {
    const users = [
      { name: "ops", ...write("payroll/x/"), serviceAccounts: [{ namespace: "billing", name: "ops" }] },
      { name: "old", ...write("moved/"), secretNamespaces: ["moved"] },
      { name: "hr", ...write("staff") },
      { name: "all", ...write("") },
    ];
    const teams = { ...TEAMS, sharedPrefixes: ["shared/"], reservedPrefixes: ["sys"] };
    const dataGrants = [{ namespace: "sys-owner", prefix: "sys-owner/" }];
    const fixture = await startTeams({ users, teams, dataGrants });
    fixture.label("stranger", {});
    const cases: [key: string, spec: Partial<RheaUserSpec>, health: RegExp][] = [
      [
        "billing/a",
        write("shop/"),
        /^Stalled PrefixNotAllowed: the prefix "shop\/" does not belong to namespace billing/,
      ],
      ["billing/b", write("billing"), /^Stalled PrefixNotAllowed/],
      ["billing/c", { grants: [{ prefix: "", access: "read" }] }, /^Stalled PrefixNotAllowed/],
      ["billing/d", write("shared/"), /^Stalled PrefixNotAllowed: .* can only be read/],
      ["billing/e", { quota: "1025Mi" }, /^Stalled QuotaNotAllowed: .* at most 1Gi/],
      ["billing/f", { serviceAccounts: [{ namespace: "shop", name: "web" }] }, /^Stalled ServiceAccountNotAllowed/],
      ["billing/g", { serviceAccounts: [{ name: "ops" }] }, /^Stalled ServiceAccountNotAllowed: .* user ops/],
      ["billing/h", { serviceAccounts: [{ name: "web" }] }, /^Ready/],
      ["billing/i", { serviceAccounts: [{ name: "web" }] }, /^Stalled ServiceAccountNotAllowed: .* user h.billing/],
      ["billing/ops", { grants: [{ prefix: "shared/rates/", access: "read" }] }, /^Ready/],
      ["stranger/a", {}, /^Stalled NamespaceNotAllowed: .* team=true/],
      ["payroll/a", {}, /^Stalled PrefixReserved: .* a user in spec.users/],
      ["staff/a", {}, /^Stalled PrefixReserved: .* a user in spec.users/],
      [
        "billing/j",
        { grants: [1, 2, 3].flatMap((n) => write(`billing/${String(n).repeat(800)}`).grants) },
        /^Stalled InvalidUser/,
      ],
      ["shared/a", {}, /^Stalled PrefixReserved/],
      ["system/a", {}, /^Stalled PrefixReserved/],
      ["sys-owner/a", {}, /^Ready/],
      ["moved/a", {}, /^Ready/],
    ];
    for (const [key, spec] of cases) fixture.apply(key, spec);
    await fixture.settle();
    for (const [key, , health] of cases) assert.match(fixture.health(key), health, key);
    assert.deepEqual(fixture.names(), [
      "ops",
      "old",
      "hr",
      "all",
      "h.billing",
      "ops.billing",
      "a.sys-owner",
      "a.moved",
    ]);
    assert.deepEqual(fixture.secret("billing/a-rhea"), {});
  });

  it("keeps what a refused edit leaves it, also under another operator, but within a lowered bound", async () => {
    const fixture = await withApp({ ...write("billing/a/"), quota: "500Mi" });
    const before = fixture.pd.users;
    fixture.apply(APP, { grants: [...write("billing/a/").grants, ...write("biling/b/").grants], quota: "500Mi" });
    await fixture.settle();
    fixture.restartOperator();
    await fixture.settle();
    assert.match(fixture.health(APP), /^Stalled PrefixNotAllowed.*only a part of/);
    assert.deepEqual(fixture.pd.users, before);
    fixture.editCluster({ spec: { teams: { maxQuota: "1Mi" } } });
    await fixture.settle();
    const sharedQuota = { prefix: "billing/", bytes: 2 ** 20 };
    assert.deepEqual(fixture.pd.users, [{ ...before[0], quotaBytes: 2 ** 20, sharedQuota }]);
    fixture.editCluster({ spec: { teams: { reservedPrefixes: ["billing/"] } } });
    await fixture.settle();
    assert.deepEqual(fixture.pd.users[0]?.grants, []);
  });

  const long = [1, 2, 3].map((n) => read(`billing/public/${String(n).repeat(800)}`));
  const REFUSED: Record<string, { cluster?: object; spec?: Partial<RheaUserSpec>; grants?: unknown[] }> = {
    QuotaNotAllowed: { cluster: { teams: { maxQuota: "500Mi" } } },
    PrefixNotAllowed: { spec: { grants: [read("billing/public/"), read("shop/")] } },
    PrefixReserved: { cluster: { users: [{ name: "ops", ...write("billing/") }] } },
    ServiceAccountNotAllowed: { spec: { serviceAccounts: [{ name: "web" }, { namespace: "shop", name: "web" }] } },
    InvalidUser: { spec: { grants: long }, grants: [] },
  };
  const left = [read("billing/public/"), read(".rheadata/billing/public/")];
  for (const [reason, { cluster = {}, spec, grants = left }] of Object.entries(REFUSED))
    it(`loses what an edit takes away, although the edit is refused as ${reason}`, async () => {
      const fixture = await withApp({ quota: "1Gi", serviceAccounts: [{ name: "web" }, { name: "contractor" }] });
      fixture.editCluster({ spec: cluster });
      fixture.apply(APP, {
        quota: "1Gi",
        serviceAccounts: [{ name: "web" }],
        grants: [read("billing/public/")],
        ...spec,
      });
      await fixture.settle();
      const name = fixture.status(APP)?.userName;
      assert.match(fixture.health(APP), new RegExp(`^Stalled ${reason}`));
      assert.deepEqual(fixture.pd.users.find((user) => user.name === name)?.grants, grants);
      assert.deepEqual(fixture.gatewayUsers().find((user) => user.name === name)?.serviceAccounts, [
        { namespace: "billing", name: "web" },
      ]);
    });

  it("gets no prefix that has keys or a reader, until the owner grants it", async () => {
    const fixture = await startTeams({ users: [{ name: "reports", grants: [read("prices/")] }] });
    fixture.prefixes.used.add("rates");
    for (const key of ["prices/app", "rates/app"]) fixture.apply(key);
    await fixture.settle();
    for (const key of ["prices/app", "rates/app"])
      assert.match(fixture.health(key), /^Stalled PrefixReserved.*dataGrants/);
    assert.deepEqual(fixture.names(), ["reports"]);
    const dataGrants = ["prices", "rates"].map((namespace) => ({ namespace, prefix: `${namespace}/` }));
    fixture.editCluster({ spec: { dataGrants } });
    await fixture.settle();
    assert.deepEqual(fixture.names(), ["reports", "app.prices", "app.rates"]);
  });

  it("gets its namespace's earlier keys, also those of a user from before the records, beside a later reader", async () => {
    const fixture = await withApp();
    fixture.prefixes.used.add("billing");
    fixture.prefixes.recorded.clear();
    fixture.editCluster({ spec: { users: [{ name: "reports", grants: [read("billing/")] }] } });
    fixture.restartOperator();
    await fixture.settle();
    assert.match(fixture.health(APP), /^Ready/);
    fixture.users.store.clear();
    await fixture.settle();
    fixture.restartOperator();
    fixture.apply(APP);
    await fixture.settle();
    assert.match(fixture.health(APP), /^Ready/);
  });

  for (const isRestarted of [false, true])
    it(`gets the keys of an earlier namespace of its name only by a grant${isRestarted ? ", under another operator" : ""}`, async () => {
      const fixture = await withApp();
      fixture.prefixes.used.add("billing");
      fixture.users.store.clear();
      fixture.namespaces.store.clear();
      fixture.apply(APP);
      if (isRestarted) fixture.restartOperator();
      await fixture.settle();
      assert.match(fixture.health(APP), /^Stalled PrefixReserved: .*an earlier namespace of this name.*dataGrants/);
      assert.deepEqual(fixture.names(), []);
      for (const dataGrants of [[{ namespace: "billing", prefix: "billing/" }], []]) {
        fixture.editCluster({ spec: { dataGrants } });
        await fixture.settle();
        assert.match(fixture.health(APP), /^Ready/);
      }
    });

  it("gets the prefix of an earlier namespace that has left no keys, or was in another Kubernetes cluster", async () => {
    const fixture = await withApp();
    for (const hasMoved of [false, true]) {
      fixture.users.store.clear();
      fixture.namespaces.store.clear();
      if (hasMoved) fixture.label("kube-system", {});
      fixture.apply(APP);
      await fixture.settle();
      assert.match(fixture.health(APP), /^Ready/);
      fixture.prefixes.used.add("billing");
    }
  });

  it("waits while the stores cannot tell whether its prefix is in use, unless its namespace has it", async () => {
    const fixture = await withApp();
    fixture.prefixes.isDown = true;
    fixture.restartOperator();
    for (const key of ["billing/second", "shop/app"]) fixture.apply(key);
    await fixture.settle();
    assert.match(fixture.health("shop/app"), /^Reconciling ClusterNotReady: .*UNAVAILABLE/);
    assert.deepEqual(fixture.names(), ["app.billing", "second.billing"]);
    fixture.prefixes.isDown = false;
    await fixture.round(5_000);
    await fixture.settle();
    assert.match(fixture.health("shop/app"), /^Ready/);
  });

  it("has its Secret on a standby, but not its prefix, which only a serving cluster can check", () => {
    const metadata = { namespace: "billing", name: "app", uid: "1" };
    const input = {
      cluster: { teams: TEAMS },
      objects: [{ metadata, spec: { clusterName: "demo" } }],
      isTeam: () => true,
      isListed: () => true,
      view: { config: {} },
      wallMs: 0,
      rng: createRandom(1),
    } as unknown as AdmissionInput;
    const admit = (previous: Admission["users"], isStandby: boolean, claim: Claim) =>
      admitUsers({ ...input, previous, isStandby, claimOf: () => claim }).users;
    const onStandby = admit([], true, { kind: "unknown", why: "" });
    assert.deepEqual(
      onStandby.map(({ grants }) => grants),
      [[]],
    );
    assert.deepEqual(admit(onStandby, false, { kind: "used" }), onStandby);
    assert.deepEqual(admit(onStandby, false, { kind: "own" }), [{ ...onStandby[0], ...write("billing/") }]);
  });

  it("is not displaced by an older object at the namespace's limit", async () => {
    const fixture = await withApp(write("shop/"), { teams: { ...TEAMS, maxUsers: 1 } });
    fixture.apply("billing/newer");
    await fixture.settle();
    fixture.apply(APP);
    await fixture.settle();
    assert.match(fixture.health(APP), /^Stalled TooManyUsers/);
    assert.deepEqual(fixture.names(), ["newer.billing"]);
  });

  it("keeps everything while a restarted operator cannot list RheaUsers or namespaces", async () => {
    const fixture = await withApp();
    const source = `ns/demo-user-${fixture.status(APP)?.userName ?? ""}`;
    fixture.users.store.clear();
    fixture.namespaces.store.clear();
    fixture.users.hasSynced = fixture.namespaces.hasSynced = false;
    fixture.restartOperator();
    await fixture.settle();
    assert.deepEqual([fixture.names(), fixture.gatewayUsers().length], [["app.billing"], 1]);
    assert.equal(fixture.secret(source)["tls.crt"], fixture.secret("billing/app-rhea")["tls.crt"]);
    fixture.users.hasSynced = true;
    await fixture.settle();
    assert.deepEqual([fixture.names(), fixture.gatewayUsers(), fixture.secret(source)], [[], [], {}]);
  });

  const ENDS: Record<string, (fixture: TeamsFixture) => Promise<void> | void> = {
    "it is deleted and created again": async (fixture) => {
      fixture.users.store.clear();
      await fixture.settle();
      assert.deepEqual(fixture.names(), []);
      fixture.apply(APP);
    },
    "it is created again while no operator runs": (fixture) => {
      fixture.users.store.clear();
      fixture.apply(APP);
      fixture.restartOperator();
    },
    "its namespace loses the label and gets it back": async (fixture) => {
      fixture.label("billing", {});
      await fixture.settle();
      assert.deepEqual([fixture.names(), fixture.status(APP)?.userName], [[], undefined]);
      fixture.label("billing");
    },
    "PD has lost its users and revocations, and it is created again": (fixture) => {
      Object.assign(fixture.pd, { users: [], revoked: new RevocationList() });
      fixture.users.store.clear();
      fixture.apply(APP);
    },
    "it asks for a revocation, beside a refused edit": (fixture) =>
      fixture.apply(APP, { ...write("shop/"), revokeCertificatesBefore: new Date(fixture.nowMs).toISOString() }),
  };
  for (const [what, end] of Object.entries(ENDS))
    it(`has only a new certificate after ${what}, without a revocation in PD`, async () => {
      const fixture = await withApp();
      for (const _ of [1, 2]) {
        const old = fixture.secret("billing/app-rhea")["tls.crt"];
        await end(fixture);
        await fixture.settle();
        assert.ok(!fixture.accepts(old));
        assert.ok(fixture.accepts(fixture.secret("billing/app-rhea")["tls.crt"]));
      }
      assert.deepEqual(fixture.pd.revoked.entries, []);
    });

  it("says what is missing without a gateway", async () => {
    const fixture = await withApp();
    fixture.editCluster({ spec: { gateway: null } });
    fixture.apply("billing/web", { serviceAccounts: [{ name: "web" }] });
    await fixture.settle();
    assert.match(fixture.health(APP), /^Ready NoGateway: .* spec.gateway/);
    assert.match(fixture.health("billing/web"), /^Stalled NoGateway/);
    assert.deepEqual([fixture.secret("billing/app-rhea")["endpoints"], fixture.gatewayUsers()], ["", []]);
  });

  it("leaves somebody else's Secret alone", async () => {
    const fixture = await startTeams();
    fixture.api.put(RESOURCES.secrets, { metadata: { namespace: "billing", name: "app-rhea" }, data: { a: "" } });
    fixture.apply(APP);
    await fixture.settle();
    assert.match(fixture.health(APP), /^Stalled SecretNotWritten: .*belongs to something else/);
    assert.deepEqual(fixture.secret("billing/app-rhea"), { a: "" });
  });

  it("has its usage in its status, which a small change does not rewrite at once", async () => {
    const fixture = await withApp({ quota: "100Mi" });
    const after = (bytes: number, ms: number) => {
      fixture.pd.bytes = bytes;
      return fixture.round(ms);
    };
    assert.deepEqual(await after(50 * 2 ** 20, 20_000), ["status rheausers app"]);
    assert.deepEqual([fixture.status(APP)?.size, fixture.status(APP)?.quota], ["50Mi", "100Mi"]);
    assert.deepEqual(await after(51 * 2 ** 20, 20_000), []);
    assert.deepEqual(await after(52 * 2 ** 20, 600_000), ["status rheausers app"]);
    await after(101 * 2 ** 20, 20_000);
    assert.match(fixture.health(APP), /^Ready QuotaExceeded: .*100Mi/);
  });

  it("gets one Event when it nears its quota and one when it exceeds it, also across operators", async () => {
    const fixture = await withApp({ quota: "100Mi" });
    for (const mebibytes of [79, 80, 95, 101, 120]) {
      fixture.pd.bytes = mebibytes * 2 ** 20;
      await fixture.round(20_000);
      fixture.restartOperator();
      await fixture.settle();
    }
    assert.deepEqual(
      fixture.events.filter((event) => event.includes("Quota")).map((event) => event.replace(/: delete.*/, "")),
      [
        "Warning NearQuota: its keys take 80% or more of the quota of 100Mi",
        "Warning QuotaExceeded: new keys, longer values and new locks are refused, because its keys exceed the quota of 100Mi",
      ],
    );
  });
});

describe("a cluster with teams @slow", () => {
  it("stays Ready and rotates its CA while users come, and Secrets cannot be written", async () => {
    const fixture = await withApp();
    const old = fixture.secret("billing/app-rhea");
    fixture.refused = /^ns\/demo-user-stuck|^shop\//;
    fixture.apply("billing/stuck");
    fixture.apply("shop/app");
    await fixture.settle();
    assert.match(fixture.health("billing/stuck"), /^Reconciling Preparing: .*exceeded quota/);
    assert.match(fixture.health("shop/app"), /^Reconciling SecretNotWritten: .*exceeded quota/);
    fixture.editCluster({ metadata: { annotations: { "rheakv.io/rotate-ca": "1" } } });
    for (let minute = 0; minute < 15; minute++) {
      fixture.apply(`team-${minute}/app`);
      await fixture.round(minute < 6 ? 60_000 : 600_000);
    }
    await fixture.settle();
    const { "ca.crt": ca = "", "tls.crt": cert } = fixture.secret("billing/app-rhea");
    assert.ok(!ca.includes(old["ca.crt"] ?? "") && cert !== old["tls.crt"]);
    assert.ok(!fixture.readiness.includes("False"));
  });

  for (const count of [60, 1_000])
    it(`takes ${count} users in short reconciles, and then makes no call for any${count > 60 ? " @long" : ""}`, async function () {
      this.timeout(600_000);
      const fixture = await withApp();
      const idleCalls = async () => {
        fixture.calls = 0;
        assert.deepEqual(await fixture.round(10_000), []);
        return fixture.calls;
      };
      const statusText = () => JSON.stringify(fixture.api.get(CLUSTERS, "demo")?.status);
      const deployment = () => fixture.api.get(RESOURCES.deployments, "demo-gateway");
      await fixture.round(20_000);
      const before = { calls: await idleCalls(), statusText: statusText(), deployment: deployment() };
      for (let at = 1; at < count; at++)
        fixture.apply(`team-${at % 100}/app-${at}`, { serviceAccounts: [{ name: `web-${at}` }] });
      fixture.callMs = 10;
      for (const _ of [1, 2]) {
        const writes = await fixture.round();
        assert.ok(writes.filter((each) => each.includes("demo-user-")).length < 40);
        assert.ok(statusText().length < before.statusText.length + 1_000);
      }
      await fixture.settle();
      await fixture.round(20_000);
      await fixture.settle();
      assert.equal(
        [...fixture.users.store.keys()].filter((key) => fixture.health(key).startsWith("Ready")).length,
        count,
      );
      assert.equal(fixture.gatewayUsers().length, count);
      const sizes = [...fixture.api.caches.secrets.store.values()].map(({ data }) => JSON.stringify(data).length);
      assert.ok(Math.max(...sizes) < 2 ** 20 / 5, "there is room for RSA keys and intermediate CAs");
      assert.deepEqual({ calls: await idleCalls(), statusText: statusText(), deployment: deployment() }, before);
      fixture.restartOperator();
      assert.deepEqual(
        (await fixture.round()).filter((each) => /secrets|rheausers/.test(each)),
        [],
      );
      assert.equal(statusText(), before.statusText);
      assert.ok(!fixture.readiness.includes("False"));
    });
});
