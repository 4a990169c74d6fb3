import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { GATEWAY_URI, pemCertificates, personOf, subjectId } from "@rhea/common";
import { createSigningRequest } from "../../../certificates/index.js";
import { RESOURCES } from "../../../kube/index.js";
import { secretTexts } from "../../../specs/index.js";
import { startTeams, type TeamsFixture } from "./testing/teams-fixture.js";

const APP = "billing/app";
const ALICE = { kind: "User", name: "alice" } as const;
const DEVELOPERS = { kind: "Group", name: "developers" } as const;
const JOB = { issuer: "ci", claims: { repository: "example/billing" } };
const issuers = [{ name: "ci", url: "https://ci.example.com", audience: "rhea" }];

async function withSubjects(subjects: object[]): Promise<TeamsFixture> {
  const fixture = await startTeams({ gateway: { issuers } });
  fixture.apply(APP, { subjects });
  await fixture.settle();
  return fixture;
}

const gatewayFiles = ({ api }: TeamsFixture): Record<string, string> =>
  Object.fromEntries(
    [...api.caches.secrets.store.values()]
      .filter(({ metadata }) => metadata?.name?.startsWith("demo-gateway"))
      .flatMap((secret) => Object.entries(secretTexts(secret))),
  );

function assertSubjects(fixture: TeamsFixture, subjects: object[]): void {
  const listed = Object.entries(gatewayFiles(fixture))
    .filter(([name]) => name.startsWith("subjects"))
    .flatMap(([, text]) => Object.values(JSON.parse(text) as object).flat() as object[]);
  assert.deepEqual(listed, subjects);
  assert.deepEqual(new Set(fixture.pd.users[0]?.subjects?.ids), new Set(subjects.map(subjectId)));
}

async function login(fixture: TeamsFixture, username: string, groups: string[] = [], more: object = {}) {
  const claimed = {
    commonName: "root",
    dnsNames: ["demo-pd.ns.svc"],
    uri: "rhea://1/admin/root",
    usages: "client",
  } as const;
  const { csrPem } = await createSigningRequest(
    { ...claimed, nowMs: 0, validMs: 0 },
    { algorithm: "ECDSA", size: 256 },
  );
  const metadata = { name: "request", creationTimestamp: new Date(fixture.nowMs).toISOString() };
  const spec = { signerName: "rheakv.io/person", request: btoa(csrPem), username, groups };
  return fixture.answer(APP, { metadata, spec, ...more });
}

describe("a RheaUser's subjects @slow", () => {
  it("reach PD and the gateway, whose key for the user the application does not get", async () => {
    const fixture = await withSubjects([ALICE, JOB]);
    assert.match(fixture.health(APP), /^Ready/);
    assertSubjects(fixture, [ALICE, JOB]);
    const [files, app] = [gatewayFiles(fixture), fixture.secret("billing/app-rhea")];
    const isMarked = (pem = "") => new X509Certificate(pem).subjectAltName?.includes(GATEWAY_URI);
    const own = `user-${fixture.status(APP)?.userName}`;
    assert.deepEqual([isMarked(files[`${own}.crt`]), isMarked(app["tls.crt"])], [true, false]);
    assert.notEqual(files[`${own}.key`], app["tls.key"]);
    assert.deepEqual(JSON.parse(files["issuers.json"] ?? ""), issuers);
  });

  for (const [subject, health] of [
    [{ issuer: "ci" }, /^Stalled SubjectNotAllowed: spec.subjects\[1\]: an issuer may sign for everybody/],
    [{ issuer: "other", user: "a" }, /^Stalled SubjectNotAllowed: .* has no issuer other/],
    [{ issuer: "ci", group: "a" }, /^Stalled SubjectNotAllowed: .* has no groupsClaim/],
    [{ issuer: "ci", claims: { ref: null, repository: "a" } }, /^Stalled NullField/],
  ] as const)
    it(`lose a removed one, although ${JSON.stringify(subject)} is refused`, async () => {
      const fixture = await withSubjects([ALICE, DEVELOPERS]);
      fixture.apply(APP, { subjects: [ALICE, subject as object] });
      await fixture.settle();
      assert.match(fixture.health(APP), health);
      assertSubjects(fixture, [ALICE]);
    });

  it("lose those of a removed issuer, also while the cluster is paused", async () => {
    const fixture = await withSubjects([ALICE, JOB]);
    fixture.editCluster({ spec: { mode: "Paused", gateway: { issuers: [] } } });
    await fixture.settle();
    assertSubjects(fixture, [ALICE]);
  });

  it("keep those of an issuer whose edit is only previewed", async () => {
    const fixture = await withSubjects([JOB]);
    fixture.editCluster({ spec: { mode: "Plan", gateway: { issuers: [{ ...issuers[0], clientId: "other" }] } } });
    await fixture.settle();
    assertSubjects(fixture, [JOB]);
  });

  it("are not needed for history to name a ServiceAccount", async () => {
    const serviceAccounts = [{ namespace: "ops", name: "web" }];
    const grants = [{ prefix: "ops/", access: "write" as const }];
    const fixture = await startTeams({ users: [{ name: "ops", grants, serviceAccounts }] });
    fixture.apply(APP, { serviceAccounts: [{ name: "web" }] });
    await fixture.settle();
    for (const name of ["ops", fixture.status(APP)?.userName])
      assert.ok(
        new X509Certificate(gatewayFiles(fixture)[`user-${name}.crt`] ?? "").subjectAltName?.includes(GATEWAY_URI),
      );
  });

  it("get a certificate for 15 minutes, which names only whom the API server has seen", async () => {
    const fixture = await withSubjects([DEVELOPERS]);
    const status = await login(fixture, "bob", ["developers", "others"]);
    const [pem = "", ca] = pemCertificates(atob(status?.certificate ?? ""));
    const certificate = new X509Certificate(pem);
    assert.deepEqual(personOf(certificate.subjectAltName), { name: "bob", groups: ["developers"] });
    assert.match(certificate.subjectAltName ?? "", /^URI:rhea:\/\/\w+\/person\/app\.billing, URI:rhea-login:\S+$/);
    assert.equal(certificate.validToDate.getTime(), fixture.nowMs + 900_000);
    const files = gatewayFiles(fixture);
    const isSignedBy = (name: string) => certificate.verify(new X509Certificate(files[name] ?? "").publicKey);
    assert.deepEqual([isSignedBy("login-ca.crt"), isSignedBy("ca.crt")], [true, false]);
    assert.equal(ca?.trim(), files["ca.crt"]?.trim());
  });

  it("are the only ones who get a certificate, whoever approves a request", async () => {
    const fixture = await withSubjects([ALICE]);
    const denied = await login(fixture, "bob", ["alice"]);
    assert.deepEqual([denied?.certificate, denied?.conditions?.[0]?.type], [undefined, "Denied"]);
    const approved = { status: { conditions: [{ type: "Approved", status: "True" }] } };
    assert.equal(await login(fixture, "bob", [], approved), undefined);
    const late = { metadata: { name: "old", creationTimestamp: new Date(fixture.nowMs - 61_000).toISOString() } };
    assert.equal(await login(fixture, "alice", [], late), undefined);
  });

  it("reach the gateway through the API server's proxy, until proxyGroups closes it", async () => {
    const fixture = await withSubjects([ALICE]);
    const { rules } = fixture.api.get(RESOURCES.roles, "demo-gateway-proxy") ?? {};
    assert.deepEqual(rules, [
      { apiGroups: [""], resources: ["services/proxy"], resourceNames: ["https:demo-gateway:443"], verbs: ["get"] },
    ]);
    fixture.editCluster({ spec: { gateway: { proxyGroups: [] } } });
    await fixture.settle();
    assert.equal(fixture.api.get(RESOURCES.roleBindings, "demo-gateway-proxy"), undefined);
  });
});
