import assert from "node:assert/strict";
import { X509Certificate, createPrivateKey, webcrypto } from "node:crypto";
import type { DetailedPeerCertificate } from "node:tls";
import { RheaError } from "@rhea/common";
import { nodeRng } from "@rhea/common/env-node";
import { CaFile } from "@rhea/rpc";
import {
  createCa,
  createSigningRequest,
  describeCertificate,
  issue,
  type KeyPair,
} from "../../../certificates/index.js";
import { splitPem } from "../../../certificates/parse.js";
import { RESOURCES, type CertificateRequest } from "../../../kube/index.js";
import { CLUSTER_LABEL, KEYSPACE_CLUSTER_LABEL, type ClusterIdentity } from "../../../specs/index.js";
import { CLUSTERS } from "../deps.js";
import { STORE, makeCertificateFixture } from "../testing/certificate-fixture.js";
import { hostCommonName } from "./cert-manager.js";

const [MINUTE_MS, HOUR_MS, DAY_MS] = [60_000, 3_600_000, 86_400_000];
const START_MS = Date.UTC(2030, 0, 1);
const REQUESTS = RESOURCES.certificateRequests;
const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
const APPROVED = { type: "Approved", status: "True" };
const ISSUER = { issuerRef: { name: "company" } };

const newCa = (name: string, validMs = 3_650 * DAY_MS, nowMs = START_MS) =>
  createCa({ name, nowMs, validMs, rng: nodeRng });
const base64 = (text: string) => Buffer.from(text).toString("base64");

interface Issuer {
  ca: KeyPair;
  validMs?: number;
  backdateMs?: number;
  /** Changes the requested names. */
  names?: (requested: { type: string; value: string }[]) => { type: string; value: string }[];
  /** Answers without a certificate. */
  refuse?: (secret: string, validMs: number) => object[] | undefined;
  omitsCa?: boolean;
}

/** The status with which cert-manager's CA issuer answers: it does not cap a certificate at its CA's expiry. */
async function answer({ metadata, spec }: CertificateRequest, issuer: Issuer, nowMs: number): Promise<object> {
  const { ca, validMs = Number.parseInt(spec.duration!, 10) * HOUR_MS, backdateMs = 0, names } = issuer;
  const conditions = issuer.refuse?.(metadata!.name!.replace(/-\w+$/, ""), validMs);
  if (conditions !== undefined) return { conditions };
  const x509 = await import("@peculiar/x509");
  const csr = new x509.Pkcs10CertificateRequest(Buffer.from(spec.request, "base64").toString());
  assert.ok(await csr.verify(webcrypto));
  const key = createPrivateKey(ca.keyPem).export({ type: "pkcs8", format: "der" });
  const certificate = await x509.X509CertificateGenerator.create(
    {
      subject: csr.subjectName,
      issuer: new x509.X509Certificate(ca.certPem).subjectName,
      notBefore: new Date(nowMs - backdateMs),
      notAfter: new Date(nowMs + validMs),
      signingAlgorithm: ALGORITHM,
      publicKey: csr.publicKey,
      signingKey: await webcrypto.subtle.importKey("pkcs8", key, ALGORITHM, false, ["sign"]),
      extensions: csr.extensions.map((each) =>
        each instanceof x509.SubjectAlternativeNameExtension
          ? new x509.SubjectAlternativeNameExtension((names?.(each.names.toJSON()) ?? each.names.toJSON()) as never)
          : each,
      ),
    },
    webcrypto,
  );
  return {
    conditions: [APPROVED, { type: "Ready", status: "True" }],
    certificate: base64(certificate.toString("pem")),
    ca: issuer.omitsCa ? "" : base64(ca.certPem),
  };
}

/** Whether a server with this CA file lets the certificate in. */
function accepts(caFile: string, certPem: string): boolean {
  const { raw } = new X509Certificate(certPem);
  return new CaFile(caFile).issuerOf({ getPeerCertificate: () => ({ raw }) as DetailedPeerCertificate }) !== undefined;
}

/** What the issuer signs for a stranger who copies all names of a certificate into a request for its own key. */
async function imitate(certPem: string, issuer: Issuer, nowMs: number): Promise<string> {
  const x509 = await import("@peculiar/x509");
  const copied = new x509.X509Certificate(certPem).getExtension(x509.SubjectAlternativeNameExtension)!.names.toJSON();
  const subject = { commonName: "x", dnsNames: [], uri: "x://x", usages: "both", nowMs, validMs: DAY_MS } as const;
  const request = base64((await createSigningRequest(subject, { algorithm: "ECDSA", size: 256 })).csrPem);
  const sent = { metadata: {}, spec: { request, duration: "24h" } } as CertificateRequest;
  const { certificate } = (await answer(sent, { ca: issuer.ca, names: () => copied }, nowMs)) as {
    certificate: string;
  };
  return Buffer.from(certificate, "base64").toString();
}

async function makeCluster(more: Partial<Issuer> = {}, tls: object = ISSUER) {
  const cluster = makeCertificateFixture({ tls, etcd: { enabled: true } }, START_MS);
  const { fixture, sync, read, nowMs } = cluster;
  const issuer: Issuer = { ca: await newCa("first"), ...more };
  const requests = async () => (await fixture.kube.list(REQUESTS, { namespace: "ns" })).items;
  let answers = 0;
  /** One reconcile, after which the issuer answers. Returns what is blocked. */
  const step = async (advanceMs = 1_000) => {
    const { blocked } = await sync(advanceMs);
    for (const request of (await requests()).filter(({ status }) => status === undefined)) {
      fixture.edit(REQUESTS, request.metadata!.name!, { status: await answer(request, issuer, nowMs()) });
      answers++;
    }
    // No peer may ever meet a certificate whose CA it lacks.
    if (read(STORE)["tls.crt"] && read("demo-client")["tls.crt"])
      for (const [own, other] of [
        [STORE, "demo-client"],
        ["demo-client", STORE],
      ] as const)
        assert.ok(accepts(read(other)["ca.crt"]!, read(own)["tls.crt"]!));
    return blocked.map(({ reason }) => reason).join("; ");
  };
  const trusted = (name = STORE) => splitPem(read(name)["ca.crt"]!).map((pem) => describeCertificate(pem).subject);
  const steps = async (count: number, advanceMs?: number) => {
    let blocked = "";
    for (let at = 0; at < count; at++) blocked = await step(advanceMs);
    return blocked;
  };
  const edit = (patch: object) => fixture.edit(CLUSTERS, "demo", patch);
  /** Whether the store would take a stranger for the holder of the Secret. */
  const acceptsImitation = async (name = "demo-client") =>
    accepts(read(STORE)["ca.crt"]!, await imitate(read(name)["tls.crt"]!, issuer, nowMs()));
  return { ...cluster, acceptsImitation, issuer, requests, step, steps, trusted, edit, answers: () => answers };
}

describe("tls.issuerRef @slow", function () {
  this.timeout(30_000);

  it("starts a cluster with no CA key, and then leaves the API server alone", async () => {
    const { fixture, sync, step, read, leaf, requests, issuer } = await makeCluster();
    assert.deepEqual((await sync()).missing, [STORE, "demo-client"]);
    const [request] = await requests();
    assert.deepEqual(request?.spec.issuerRef, { name: "company", kind: "Issuer", group: "cert-manager.io" });
    await step();
    assert.deepEqual((await sync(1_000)).missing, []);
    assert.deepEqual(Object.keys(read("demo-ca")).sort(), ["ca.crt", "endorser.key"]);
    assert.equal(read("demo-ca")["ca.crt"], issuer.ca.certPem);
    assert.match(leaf().uris.join(), /^rhea:\/\/\d+\/store\/demo-store-0$/);
    assert.deepEqual(await requests(), []);
    await step(DAY_MS);
    assert.deepEqual(fixture.writes, []);
  });

  it("renews after two thirds of what the issuer grants, and accepts names that it adds", async () => {
    const names: Issuer["names"] = (all) => [
      ...all,
      { type: "dns", value: "x.corp" },
      { type: "url", value: "spiffe://corp/x" },
    ];
    const { steps, leaf, answers } = await makeCluster({ validMs: HOUR_MS, names });
    await steps(2);
    const { serial } = leaf();
    await steps(3, 13 * MINUTE_MS);
    assert.equal(leaf().serial, serial);
    assert.equal(await steps(3, MINUTE_MS), "");
    assert.notEqual(leaf().serial, serial);
    assert.equal(answers(), 4);
  });

  it("accepts no certificate that a stranger has requested, before and after a renewal", async () => {
    const { steps, leaf, acceptsImitation } = await makeCluster();
    await steps(2);
    const { serial } = leaf();
    assert.deepEqual([await acceptsImitation(), await acceptsImitation(STORE)], [false, false]);
    await steps(1, 61 * DAY_MS);
    await steps(2);
    assert.deepEqual([leaf().serial === serial, await acceptsImitation()], [false, false]);
  });

  it("renews before the endorsement ends, if the issuer grants more than was asked for", async () => {
    const { steps, leaf, nowMs } = await makeCluster({ validMs: 3_000 * DAY_MS });
    await steps(2);
    await steps(10, 10 * DAY_MS);
    assert.ok(leaf().notAfterMs > nowMs() + 29 * DAY_MS && leaf().notAfterMs < nowMs() + 92 * DAY_MS);
  });

  it("accepts all certificates of the issuer's CA if that is among the additional CAs", async () => {
    const { steps, edit, issuer, acceptsImitation } = await makeCluster();
    await steps(2);
    edit({ spec: { tls: { additionalCAs: issuer.ca.certPem } } });
    await steps(1);
    assert.equal(await acceptsImitation(), true);
  });

  it("replaces certificates from before endorsements, and refuses those an hour after the last", async () => {
    const { fixture, steps, read, leaf, issuer, nowMs, acceptsImitation, restartOperator } = await makeCluster();
    await steps(2);
    const ofCa = { "ca.crt": base64(issuer.ca.certPem) };
    fixture.edit(RESOURCES.secrets, "demo-ca", { data: { "endorser.key": null } });
    for (const name of [STORE, "demo-client"]) {
      const { dnsNames, ipAddresses, uris } = leaf(name);
      const names = { commonName: name, dnsNames, ipAddresses, uri: uris[0]!, usages: "both" } as const;
      const made = await issue({ ...names, ca: issuer.ca, nowMs: nowMs(), validMs: 90 * DAY_MS, rng: nodeRng });
      const data = { ...ofCa, "tls.crt": base64(made.certPem), "tls.key": base64(made.keyPem) };
      fixture.edit(RESOURCES.secrets, name, { data });
    }
    const old = read("demo-client")["tls.crt"]!;
    restartOperator();
    issuer.refuse = (name) => (name === STORE ? denied : undefined);
    assert.match(await steps(4, HOUR_MS), /denied/);
    delete issuer.refuse;
    assert.equal(await steps(4, 10 * MINUTE_MS), "");
    assert.ok(accepts(read(STORE)["ca.crt"]!, old));
    await steps(1, HOUR_MS);
    assert.deepEqual([accepts(read(STORE)["ca.crt"]!, old), await acceptsImitation()], [false, false]);
  });

  it("lets no stranger in when the CA's Secret is lost, and names a new endorser before it uses it", async () => {
    const { fixture, steps, read, acceptsImitation } = await makeCluster();
    await steps(2);
    const [mounted, old] = [read(STORE)["ca.crt"]!, read("demo-client")["tls.crt"]!];
    await fixture.kube.delete(RESOURCES.secrets, { namespace: "ns", name: "demo-ca" });
    for (let at = 0; at < 5; at++) {
      await steps(1, 20_000);
      assert.deepEqual([accepts(mounted, read("demo-client")["tls.crt"]!), await acceptsImitation()], [true, false]);
    }
    assert.equal(await steps(10, 10 * MINUTE_MS), "");
    assert.deepEqual([accepts(read(STORE)["ca.crt"]!, old), await acceptsImitation()], [false, false]);
  });

  const denied = [{ type: "Denied", status: "True", message: "no policy" }];
  const problems: Record<string, [Partial<Issuer>, RegExp]> = {
    "is not approved": [{ refuse: () => [] }, /demo-store-0-tls and 1 more: it is not approved/],
    "is denied": [{ refuse: () => denied }, /denied: no policy/],
    "has no issuer": [{ refuse: () => [APPROVED] }, /no issuer has answered/],
    fails: [{ refuse: () => [{ type: "Ready", reason: "Failed", message: "needs RSA" }] }, /failed: needs RSA/],
    "loses its URI": [{ names: (all) => all.filter(({ type }) => type !== "url") }, /names no role, not rhea:/],
    "loses its endorsement": [{ names: (all) => all.filter(({ value }) => !value.startsWith("rhea-")) }, /second URI/],
    "gains a role": [{ names: (all) => [...all, { type: "url", value: "rhea://1/admin/x" }] }, /admin\/x, not rhea:/],
    "loses its names": [{ names: (all) => all.filter(({ type }) => type !== "dns") }, /its names are missing/],
    "comes without its CA": [{ omitsCa: true }, /without the chain from CN=first/],
    "gets an expired certificate": [{ backdateMs: HOUR_MS, validMs: 0 }, /has expired/],
    "gets a certificate from the future": [{ backdateMs: -10 * MINUTE_MS }, /not valid yet/],
  };
  for (const [name, [fault, cause]] of Object.entries(problems))
    it(`reports a request that ${name} without flapping, and recovers`, async () => {
      const { fixture, step, steps, sync, read, issuer, answers, requests } = await makeCluster(fault);
      assert.equal(await steps(2), "");
      await steps(3, 4_000);
      for (let at = 0; at < 12; at++) assert.match(await step(4_000), cause);
      assert.equal((await sync()).blocked[0]?.conditionReason, "CertificateNotIssued");
      assert.deepEqual(read(STORE), {});
      assert.ok(answers() <= 8, `${answers()} requests`);
      for (const field of Object.keys(fault)) Reflect.deleteProperty(issuer, field);
      for (const { metadata } of await requests()) fixture.edit(REQUESTS, metadata!.name!, { status: null });
      assert.equal(await steps(4, 5 * MINUTE_MS), "");
      assert.ok(read(STORE)["tls.key"]);
    });

  it("refuses an intermediate without its root", async () => {
    const ca = await newCa("rootless");
    const x509 = await import("@peculiar/x509");
    const { subjectName: subject, publicKey, extensions, notBefore, notAfter } = new x509.X509Certificate(ca.certPem);
    const { privateKey: signingKey } = await webcrypto.subtle.generateKey(ALGORITHM, false, ["sign", "verify"]);
    const fields = { subject, publicKey, extensions, notBefore, notAfter, signingKey, signingAlgorithm: ALGORITHM };
    const signed = await x509.X509CertificateGenerator.create({ ...fields, issuer: "CN=root" }, webcrypto);
    const { steps } = await makeCluster({ ca: { ...ca, certPem: `${signed.toString("pem")}\n` } });
    assert.match(await steps(2, 10_000), /to a self-signed root: add that chain/);
  });

  it("reports that cert-manager is missing", async () => {
    const { fixture, sync } = await makeCluster();
    const create = () => Promise.reject(new RheaError("KUBE_NOT_FOUND", "the server could not find the resource"));
    const deps = { kube: { ...fixture.kube, create } };
    await sync(0, { deps });
    assert.match((await sync(10_000, { deps })).blocked[0]?.reason ?? "", /cert-manager is not installed/);
  });

  it("takes no answer to a request that was replaced with one for another issuer", async () => {
    const { fixture, sync, step, read, requests } = await makeCluster();
    await step();
    for (const { metadata } of await requests())
      fixture.edit(REQUESTS, metadata!.name!, { spec: { issuerRef: { name: "mine" } } });
    assert.match((await sync(10_000)).blocked[0]?.reason ?? "", /deleted or replaced/);
    assert.equal(read("demo-ca")["ca.crt"], undefined);
  });

  it("moves a cluster to the issuer, and keeps its own CA until the issuer has signed everything", async () => {
    const refuse = (name: string) => (name === "demo-client" ? denied : undefined);
    const { steps, edit, read, leaf, issuer, trusted, acceptsImitation } = await makeCluster({ refuse }, {});
    await steps(1);
    edit({ spec: { tls: ISSUER } });
    assert.match(await steps(5, MINUTE_MS), /demo-client: it was denied/);
    assert.ok(read("demo-ca")["ca.key"]);
    assert.deepEqual([trusted().length, await acceptsImitation()], [2, false]);
    assert.match(leaf().issuer, /demo-ca/);
    delete issuer.refuse;
    assert.equal(await steps(4, MINUTE_MS), "");
    assert.match(leaf().issuer, /first/);
    assert.equal(read("demo-ca")["ca.key"], undefined);
    assert.equal(await acceptsImitation(), false);
    await steps(1, HOUR_MS);
    assert.deepEqual(trusted(), [leaf().issuer]);
  });

  it("distributes another issuer's CA first, through restarts, and retires the old one despite short certificates", async () => {
    const { steps, edit, leaf, issuer, trusted, restartOperator } = await makeCluster({ validMs: 30 * MINUTE_MS });
    await steps(2);
    issuer.ca = await newCa("second");
    edit({ spec: { tls: { issuerRef: { name: "other" } } } });
    await steps(2);
    assert.equal(trusted().length, 2);
    restartOperator();
    await steps(3, 30_000);
    assert.match(leaf().issuer, /first/);
    restartOperator();
    assert.equal(await steps(3, 30_000), "");
    assert.match(leaf().issuer, /second/);
    assert.equal(await steps(13, 5 * MINUTE_MS), "");
    assert.deepEqual(trusted(), [leaf().issuer]);
  });

  it("starts a cluster that is applied again after the issuer's CA has changed, without waiting for its keyspaces", async () => {
    const { fixture, steps, read, leaf, issuer, restartOperator } = await makeCluster();
    await steps(2);
    const labels = { [KEYSPACE_CLUSTER_LABEL]: "demo" };
    const ownerReferences = [{ apiVersion: "rheakv.io/v1alpha1", kind: "RheaKeyspace", name: "a", uid: "a" }];
    const data = { "ca.crt": base64(read(STORE)["ca.crt"]!), "tls.crt": base64("x") };
    fixture.put(RESOURCES.secrets, { metadata: { name: "a-etcd", namespace: "ns", labels, ownerReferences }, data });
    for (const name of [STORE, "demo-client"]) await fixture.kube.delete(RESOURCES.secrets, { namespace: "ns", name });
    issuer.ca = await newCa("second");
    restartOperator();
    assert.equal(await steps(3), "");
    assert.match(leaf().issuer, /second/);
  });

  it("names expired certificates, and then uses a new CA without waiting for its distribution", async () => {
    const { sync, steps, leaf, issuer } = await makeCluster({ validMs: 30 * MINUTE_MS });
    await steps(2);
    const expired = (await sync(31 * MINUTE_MS)).blocked.find(({ cause }) => cause === "certificate");
    assert.equal(expired?.conditionReason, "CertificateExpired");
    assert.match(expired.reason, new RegExp(`${STORE} and 1 more Secrets have expired`));
    issuer.ca = await newCa("second");
    assert.equal(await steps(4), "");
    assert.match(leaf().issuer, /second/);
  });

  it("says that a lost Secret waits for a new CA to be distributed", async () => {
    const { fixture, sync, steps, issuer } = await makeCluster();
    await steps(2);
    issuer.ca = await newCa("second");
    await fixture.kube.delete(RESOURCES.secrets, { namespace: "ns", name: "demo-client" });
    await steps(2);
    const [{ object, isWaiting } = {}] = (await sync(1_000)).blocked;
    assert.deepEqual([object, isWaiting], ["demo-client", true]);
  });

  it("drops the CA of an issuer that is reverted before it was used", async () => {
    const { steps, edit, leaf, issuer, trusted } = await makeCluster();
    await steps(2);
    const [first, { serial }] = [issuer.ca, leaf()];
    issuer.ca = await newCa("second");
    edit({ spec: { tls: { issuerRef: { name: "other" } } } });
    await steps(2);
    issuer.ca = first;
    edit({ spec: { tls: ISSUER } });
    await steps(3);
    assert.deepEqual([trusted(), leaf().serial], [[leaf().issuer], serial]);
  });

  it("finds the issuer's new CA before the old one expires, or on the annotation rotate-ca", async () => {
    const { steps, edit, leaf, issuer } = await makeCluster({ ca: await newCa("brief", 3 * DAY_MS) });
    await steps(2);
    issuer.ca = await newCa("second");
    await steps(1, 2 * DAY_MS + MINUTE_MS);
    await steps(4, MINUTE_MS);
    assert.match(leaf().issuer, /second/);
    issuer.ca = await newCa("third");
    edit({ metadata: { annotations: { "rheakv.io/rotate-ca": "1" } } });
    await steps(5, MINUTE_MS);
    assert.match(leaf().issuer, /third/);
  });

  it("replaces a revoked certificate at once, although the issuer backdates", async () => {
    const { steps, edit, leaf, nowMs } = await makeCluster({ backdateMs: HOUR_MS });
    await steps(3);
    const revokedMs = nowMs();
    edit({ spec: { tls: { revokeAdminCertificatesBefore: new Date(revokedMs).toISOString() } } });
    assert.equal(await steps(2), "");
    assert.ok(leaf("demo-client").issuedAtMs >= revokedMs);
  });

  it("uses a certificate that is backdated by more than it lasts for two thirds of its time", async () => {
    const { steps, answers } = await makeCluster({ backdateMs: HOUR_MS, validMs: 30 * MINUTE_MS });
    assert.equal(await steps(19, MINUTE_MS), "");
    assert.equal(answers(), 2);
  });

  it("never reuses a request's name, and deletes the requests of failed attempts and earlier operators", async () => {
    const { fixture, steps, requests, issuer, restartOperator } = await makeCluster({ refuse: () => denied });
    const metadata = { name: "theirs", namespace: "ns", labels: { [CLUSTER_LABEL]: "demo" } };
    fixture.put(REQUESTS, { metadata, spec: { request: "", issuerRef: { name: "a" } }, status: {} });
    const names = async () => (await requests()).map((each) => each.metadata?.name);
    const seen = new Set<string | undefined>();
    for (const isRestart of [false, true, false]) {
      if (isRestart) restartOperator();
      await steps(isRestart ? 1 : 2, 5 * MINUTE_MS);
      assert.equal((await names()).length, 3);
      for (const name of await names()) seen.add(name);
    }
    assert.equal(seen.size, 7);
    delete issuer.refuse;
    await steps(4, 5 * MINUTE_MS);
    assert.deepEqual(await names(), ["theirs"]);
  });

  it("finds the validity that step-ca allows without stalling, and tries the full one again a week later", async () => {
    const message =
      "requested duration of 2160h1m0s is more than the authorized maximum certificate duration of 24h1m0s";
    const tooLong = [{ type: "Ready", reason: "Failed", message }];
    const refuse: Issuer["refuse"] = (_secret, validMs) => (validMs > DAY_MS ? tooLong : undefined);
    const { step, steps, leaf, nowMs, issuer, answers } = await makeCluster({ refuse });
    for (let at = 0; at < 5; at++) assert.equal(await step(4_000), "");
    assert.equal(Math.round((leaf().notAfterMs - nowMs()) / HOUR_MS), 24);
    const before = answers();
    await step(17 * HOUR_MS);
    await steps(2);
    assert.equal(answers() - before, 2);
    delete issuer.refuse;
    await step(7 * DAY_MS);
    await steps(2);
    assert.ok(leaf().notAfterMs > nowMs() + 89 * DAY_MS);
  });

  it("reports an issuer that refuses every validity", async () => {
    const { steps } = await makeCluster({ refuse: () => [{ ...denied[0], message: "maxDuration is 1h" }] });
    assert.match(await steps(6, 4_000), /denied: maxDuration is 1h/);
  });

  it("gives common names that are host names of at most 64 characters, and no server's to a client", async () => {
    const { steps, leaf } = await makeCluster();
    await steps(2);
    assert.equal(leaf().subject, `CN=${leaf().dnsNames[0]}`);
    assert.equal(leaf("demo-client").subject, "CN=demo-client.admin.ns.svc");
    const long = { name: "a", commonName: "a", dnsNames: [], uri: "rhea://1/client/a", usages: "client" } as const;
    assert.equal(hostCommonName({ namespace: "n".repeat(63) } as ClusterIdentity, long), "client.rhea.svc");
  });

  for (const [tls, details] of [
    [{ keySize: 384 }, { namedCurve: "secp384r1" }],
    [
      { keyAlgorithm: "RSA", keySize: 3_072 },
      { modulusLength: 3_072, publicExponent: 65_537n },
    ],
  ] as const)
    it(`requests keys of ${tls.keySize} bits`, async () => {
      const { steps, read } = await makeCluster({}, { ...ISSUER, ...tls });
      await steps(2);
      assert.deepEqual(createPrivateKey(read(STORE)["tls.key"]!).asymmetricKeyDetails, details);
    });

  it("returns to its own CA, and withdraws its requests", async () => {
    const { steps, edit, leaf, read, issuer, requests } = await makeCluster();
    await steps(2);
    issuer.refuse = () => [];
    edit({ metadata: { annotations: { "rheakv.io/rotate-certificates": "1" } } });
    await steps(1);
    edit({ spec: { tls: { issuerRef: null } } });
    assert.equal(await steps(4, MINUTE_MS), "");
    assert.match(leaf().issuer, /demo-ca/);
    assert.deepEqual(await requests(), []);
    await steps(2, HOUR_MS);
    assert.deepEqual(Object.keys(read("demo-ca")).sort(), ["ca.crt", "ca.key"]);
  });
});
