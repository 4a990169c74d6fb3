import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { clientSettingsOf } from "@rhea/proto";
import { LAST_APPLIED } from "../null-fields.js";
import { KEYSPACES } from "./observed.js";
import { KeyspaceFixture, infoOf } from "./testing/keyspace-fixture.js";

const SETTINGS = { maxRequestBytes: 10_485_760, maxTxnOps: 1_024, passwordLogin: true, clientNames: ["app"] };
const BRAINPOOL_CA = `-----BEGIN CERTIFICATE-----
MIIBezCCASKgAwIBAgIUK52Fonw5/Y3oh8+rpGXZGpwJyYwwCgYIKoZIzj0EAwIw
EjEQMA4GA1UEAwwHY29tcGFueTAgFw0yNjEyMzAwMjA1MzFaGA8yMTI2MTIwNjAy
MDUzMVowEjEQMA4GA1UEAwwHY29tcGFueTBaMBQGByqGSM49AgEGCSskAwMCCAEB
BwNCAARdoK/Ez8ikDcSnw6k3QUEjWngs3T7HeSIerP4bVgg0haXIfc6b1qjhu05U
BmnhuRVg7Ya8+EJwdffhEm+aAix7o1MwUTAdBgNVHQ4EFgQUDVGXfeD4E5L6jk2A
7snSbNKNMV4wHwYDVR0jBBgwFoAUDVGXfeD4E5L6jk2A7snSbNKNMV4wDwYDVR0T
AQH/BAUwAwEB/zAKBggqhkjOPQQDAgNHADBEAiAhuisiIqDNtv4wPN6uI2X2xiTU
dzJWoIyP7XbRK9qHzAIgJ09p2TM+cBUHvKZpt8jG27ZDuMO67i9kJjll3qX80lI=
-----END CERTIFICATE-----
`;

async function start(weight?: number): Promise<KeyspaceFixture> {
  const fixture = new KeyspaceFixture();
  fixture.info = infoOf({ id: 5, settings: { weight } });
  return fixture.start({ ...SETTINGS, clientCA: await fixture.newCa() });
}

const accessOf = ({ info }: KeyspaceFixture) => [
  info?.settings?.clientCas?.certificates.length,
  clientSettingsOf(info?.settings).passwordLogin,
];

describe("a RheaKeyspace's client settings", () => {
  it("are applied once, and revoked when the object is deleted", async () => {
    const fixture = await start(1);
    assert.deepEqual([await fixture.reconcile(), accessOf(fixture)], ["Ready", [2, true]]);
    assert.deepEqual(clientSettingsOf(fixture.info?.settings), SETTINGS);
    assert.deepEqual([await fixture.reconcile(), fixture.writes], ["Ready", []]);
    fixture.api.edit(KEYSPACES, "a", { metadata: { deletionTimestamp: "2026-05-01T12:00:00Z" } });
    assert.deepEqual([await fixture.reconcile(), accessOf(fixture)], ["released", [0, false]]);
  });

  it("keep their names if kubectl has dropped a null there", async () => {
    const fixture = await start(1);
    await fixture.reconcile();
    const spec = { clientNames: null };
    fixture.api.edit(KEYSPACES, "a", { spec, metadata: { annotations: { [LAST_APPLIED]: JSON.stringify({ spec }) } } });
    assert.deepEqual([await fixture.reconcile(), clientSettingsOf(fixture.info?.settings)], ["NullField", SETTINGS]);
  });

  it("leave only the operator's CA if clientCA is invalid", async () => {
    const fixture = await start(1);
    await fixture.reconcile();
    fixture.api.edit(KEYSPACES, "a", { spec: { clientCA: fixture.secret()["tls.crt"], passwordLogin: false } });
    assert.deepEqual([await fixture.reconcile(), accessOf(fixture)], ["ClientCaInvalid", [1, false]]);
  });

  it("refuse a CA with which the stores would close every connection to the keyspace's port", async () => {
    const fixture = await start(1);
    fixture.api.edit(KEYSPACES, "a", { spec: { clientCA: BRAINPOOL_CA } });
    assert.deepEqual([await fixture.reconcile(), accessOf(fixture)], ["ClientCaInvalid", [1, true]]);
  });
});

describe("a RheaKeyspace's credentials", () => {
  it("get a token lifetime once, which stays when the field is removed", async () => {
    const fixture = await new KeyspaceFixture().start({ tokenTTL: "1h30m" });
    await fixture.reconcile();
    assert.deepEqual([await fixture.reconcile(), fixture.writes], ["Ready", []]);
    fixture.api.edit(KEYSPACES, "a", { spec: { tokenTTL: null } });
    assert.deepEqual([await fixture.reconcile(), fixture.info?.settings?.tokenTtlMs], ["Ready", 5_400_000]);
  });

  it("are revoked with both CAs of a rotation, once the time has come, and for good @slow", async () => {
    const fixture = await new KeyspaceFixture().start();
    const trusted = () =>
      (fixture.info?.settings?.clientCas?.certificates ?? []).map((der) => new X509Certificate(der));
    const works = (pem: string) => trusted().some((ca) => new X509Certificate(pem).verify(ca.publicKey));
    const nextCertificate = async (advanceMs: number, reason = "Ready") => {
      fixture.wallMs += advanceMs;
      assert.equal(await fixture.reconcile(), reason);
      return fixture.secret()["tls.crt"]!;
    };
    const leaked = [await nextCertificate(0), await nextCertificate(3_000 * 86_400_000)];
    const revokeCertificatesBefore = new Date(fixture.wallMs + 500).toISOString();
    fixture.api.edit(KEYSPACES, "a", { spec: { revokeCertificatesBefore } });
    await nextCertificate(0, "RevocationPending");
    assert.deepEqual([trusted().length, leaked.map(works)], [2, [true, true]]);
    const fresh = await nextCertificate(1_000);
    fixture.api.edit(KEYSPACES, "a", { spec: { revokeCertificatesBefore: null } });
    assert.equal(await nextCertificate(0), fresh);
    assert.deepEqual([...leaked, fresh].map(works), [false, false, true]);
  });
});
