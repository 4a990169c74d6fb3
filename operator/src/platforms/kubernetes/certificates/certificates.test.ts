import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { silentLogger } from "@rhea/common";
import { nodeRng } from "@rhea/common/env-node";
import { grpcNet } from "@rhea/rpc";
import { folderPerTest, textMethod } from "@rhea/testkit";
import { readChains, trustBundle } from "../../../certificates/ca-bundle.js";
import { describeCertificate, issue } from "../../../certificates/index.js";
import { RESOURCES } from "../../../kube/index.js";
import { CLUSTERS } from "../deps.js";
import { STORE, makeCertificateFixture } from "../testing/certificate-fixture.js";

type Data = Readonly<Record<string, string>>;

const GO_CA = fileURLToPath(new URL("../../../certificates/testing/go-ca.go", import.meta.url));
const EC = "-newkey ec -pkeyopt ec_paramgen_curve:P-384";
const Echo = { ...textMethod("Echo", "unary"), callers: ["admin"] };

const base64 = (data: Data) =>
  Object.fromEntries(Object.entries(data).map(([key, text]) => [key, Buffer.from(text).toString("base64")]));

/** A cluster with certificates from the operator's own CA. */
async function runningCluster() {
  const { fixture, sync, read, leaf } = makeCertificateFixture({ etcd: { enabled: true } }, Date.now());
  const pass = async (advanceMs = 0, settings = {}) =>
    (await sync(advanceMs, { deps: { settings } })).blocked.map(({ reason }) => reason).join("; ");
  const give = (data: Data) => {
    fixture.put(RESOURCES.secrets, { metadata: { name: "own", namespace: "ns" }, data: base64(data) });
    fixture.edit(CLUSTERS, "demo", { spec: { tls: { issuerSecret: "own" } } });
    return pass(60_000);
  };
  /** Ends the wait of a rotation's phase, without moving the clock by which certificates are dated. */
  const skipWait = () => {
    const annotations = { "rheakv.io/written-at": new Date(0).toISOString() };
    for (const name of [STORE, "demo-client"]) fixture.edit(RESOURCES.secrets, name, { metadata: { annotations } });
    return pass();
  };
  await pass();
  return { fixture, pass, skipWait, read, give, leaf };
}

describe("the cluster domain", () => {
  it("is in the members' certificates, which alone are reissued when it changes @slow", async () => {
    const { fixture, pass, leaf } = await runningCluster();
    const before = leaf().dnsNames;
    assert.ok(before.includes("demo-etcd.ns.svc.cluster.local"));
    await pass(0, { clusterDomain: "corp.test" });
    assert.deepEqual(
      leaf().dnsNames,
      before.map((name) => name.replace("cluster.local", "corp.test")),
    );
    assert.deepEqual(fixture.writes, [`apply secrets ${STORE}`]);
  });
});

describe("a new cluster whose issuerSecret is unusable", () => {
  it("names the cause for Stalled, and has no Secret to start a pod with", async () => {
    const { sync } = makeCertificateFixture({ tls: { issuerSecret: "own" } }, 0);
    const { blocked, missing } = await sync();
    assert.match(blocked[0]?.reason ?? "", /Secret own cannot be the CA: it does not exist/);
    assert.deepEqual([blocked[0]?.conditionReason, missing], ["CertificateNotIssued", [STORE, "demo-client"]]);
  });
});

describe("tls.issuerSecret (needs go and openssl) @slow", function () {
  this.timeout(120_000);
  before(function () {
    if (["go", "openssl"].some((program) => spawnSync(program, ["version"]).error !== undefined)) this.skip();
  });
  const at = folderPerTest();
  const go = (flags: string) =>
    JSON.parse(execFileSync("go", ["run", GO_CA, ...flags.split(" ")], { encoding: "utf8" })) as Data;
  const text = (name: string) => readFileSync(at(name), "utf8");
  function openssl(name: string, flags: string, parent?: string): Data {
    const signer = parent === undefined ? "" : ` -CA ${parent}.crt -CAkey ${parent}.key`;
    const args = `req -x509 -nodes -utf8 -subj /C=CH/DC=corp/O=Zürich+OU=a,b/CN=${name} -keyout ${name}.key -out ${name}.crt ${flags}${signer}`;
    execFileSync("openssl", args.split(" "), { cwd: at(), stdio: "pipe" });
    return { "tls.crt": text(`${name}.crt`), "tls.key": text(`${name}.key`), "ca.crt": text(`${parent ?? name}.crt`) };
  }
  function intermediate(rootFlags: string, flags = EC): Data {
    openssl("root", rootFlags);
    return openssl("ca", flags, "root");
  }
  function netOf(name: string, data: Data) {
    for (const [file, content] of Object.entries(data)) writeFileSync(at(`${name}-${file}`), content);
    const tls = { caFile: at(`${name}-ca.crt`), certFile: at(`${name}-tls.crt`), keyFile: at(`${name}-tls.key`) };
    return grpcNet({ tls, logger: silentLogger });
  }
  async function call(store: Data, client: Data): Promise<void> {
    const server = netOf("store", store).createServer();
    server.unary(Echo, (request) => Promise.resolve(request));
    const channel = netOf("client", client).connect(await server.listen("127.0.0.1:0"));
    try {
      assert.equal(await channel.unary(Echo, "a", { timeoutMs: 10_000 }), "a");
    } finally {
      channel.close();
      await server.close(0);
    }
  }

  const usable: Record<string, () => Data> = {
    "Go, ECDSA in SEC 1": () => go("-intermediates 0"),
    "Go, RSA in PKCS #1": () => go("-rsa"),
    "Go, ECDSA in PKCS #8, two intermediates": () => go("-pkcs8 -intermediates 2"),
    "Go, RSA in PKCS #8, an intermediate": () => go("-rsa -pkcs8 -intermediates 1"),
    "OpenSSL, ECDSA": () => openssl("ca", EC),
    "OpenSSL, RSA": () => openssl("ca", "-newkey rsa:2048"),
    "OpenSSL, an ECDSA intermediate": () => intermediate("-newkey rsa:2048"),
    "OpenSSL, an RSA intermediate": () => intermediate(EC, "-newkey rsa:2048"),
    "OpenSSL, constrained to IPv4": () =>
      intermediate(`${EC} -addext nameConstraints=permitted;IP:127.0.0.0/255.0.0.0`),
    "OpenSSL, no key ID": () =>
      openssl("ca", `${EC} -addext subjectKeyIdentifier=none -addext authorityKeyIdentifier=none`),
    "OpenSSL, the root in tls.crt": () => ({
      ...intermediate(EC),
      "tls.crt": text("ca.crt") + text("root.crt"),
      "ca.crt": "",
    }),
  };
  for (const [name, make] of Object.entries(usable)) {
    it(`moves a running cluster to a CA from ${name}`, async () => {
      const { fixture, pass, read, give, leaf } = await runningCluster();
      const ca = make();
      assert.equal(await give(ca), "");
      const oldClient = read("demo-client");
      assert.equal(await pass(120_000), "");
      assert.equal(leaf().issuer, describeCertificate(ca["tls.crt"]!).subject);
      await call(read(STORE), oldClient);
      await call(read(STORE), read("demo-client"));
      await pass(60_000);
      assert.deepEqual(fixture.writes, []);
      // Go matches an issuer's name byte by byte.
      writeFileSync(at("given.crt"), ca["tls.crt"]!);
      const nameIn = (file: string, field: string) =>
        String(
          execFileSync("openssl", ["x509", "-in", at(file), "-noout", `-${field}`, "-nameopt", "dump_all,dump_der"]),
        ).slice(field.length);
      assert.equal(nameIn("store-tls.crt", "issuer"), nameIn("given.crt", "subject"));
    });
  }

  const unusable: Record<string, [() => Data, RegExp]> = {
    "the wrong root": [() => ({ ...intermediate(EC), "ca.crt": openssl("other", EC)["ca.crt"]! }), /CN=root/],
    "too long a path": [() => intermediate(`${EC} -addext basicConstraints=CA:TRUE,pathlen:0`), /PATH_LENGTH/],
    "name constraints": [
      () => intermediate(`${EC} -addext nameConstraints=permitted;DNS:corp.test`),
      /name constraints/,
    ],
    "no client authentication": [() => intermediate(EC, `${EC} -addext extendedKeyUsage=serverAuth`), /PURPOSE/],
    "an Ed25519 key": [() => openssl("ca", "-newkey ed25519"), /RSA or ECDSA/],
  };
  for (const [name, [make, reason]] of Object.entries(unusable)) {
    it(`reports a CA with ${name}, and keeps issuing from the old one`, async () => {
      const { fixture, pass, give } = await runningCluster();
      assert.match(await give(make()), reason);
      assert.deepEqual(fixture.writes, []);
      assert.match(await pass(120_000, { clusterDomain: "corp.test" }), reason);
      assert.deepEqual(fixture.writes, [`apply secrets ${STORE}`]);
    });
  }

  describe("under a company's root", () => {
    const refused = { message: /is not an issuer/ };
    /** The cluster's administrator, with a certificate from the CA of that name. */
    function adminFrom(signer: string, client: Data): Data {
      const [uri] = describeCertificate(client["tls.crt"]!).uris;
      const leaf = openssl("me", `${EC} -addext basicConstraints=CA:FALSE -addext subjectAltName=URI:${uri!}`, signer);
      return { ...client, "tls.key": leaf["tls.key"]!, "tls.crt": leaf["tls.crt"]! + text(`${signer}.crt`) };
    }
    async function clusterUnder(make: () => Data) {
      const cluster = await runningCluster();
      await cluster.give(make());
      for (let step = 0; step < 2; step++) assert.equal(await cluster.skipWait(), "");
      openssl("other", EC, "root");
      const callFrom = (signer: string) => call(cluster.read(STORE), adminFrom(signer, cluster.read("demo-client")));
      return { ...cluster, callFrom };
    }

    it("accepts only what the given CA has signed, whatever else its Secret holds", async () => {
      const stray = openssl("stray", EC)["tls.crt"]!;
      const { callFrom } = await clusterUnder(() => ({ ...intermediate(EC), "ca.crt": text("root.crt") + stray }));
      openssl("below", EC, "ca");
      await callFrom("ca");
      for (const signer of ["other", "root", "below"]) await assert.rejects(callFrom(signer), refused);
      await assert.rejects(callFrom("stray"));
    });

    const changes: Record<string, [() => Data, () => Data]> = {
      "an intermediate to another": [() => intermediate(EC), () => openssl("next", EC, "root")],
      "the root to an intermediate": [() => openssl("root", EC), () => openssl("next", EC, "root")],
      "an intermediate to the root": [
        () => intermediate(EC),
        () => ({ "tls.crt": text("root.crt"), "tls.key": text("root.key") }),
      ],
    };
    for (const [name, [first, second]] of Object.entries(changes))
      it(`retires the earlier certificates after a change from ${name}`, async () => {
        const { skipWait, read, give, callFrom } = await clusterUnder(first);
        const kept = read("demo-client");
        await give(second());
        await call(read(STORE), kept);
        await skipWait();
        const client = () => ({ ...kept, "ca.crt": read("demo-client")["ca.crt"]! });
        await call(read(STORE), client());
        await assert.rejects(callFrom("other"), refused);
        const issuersOf = (pem: string) =>
          readChains(pem)
            .map(([issuer]) => issuer)
            .sort();
        assert.deepEqual(issuersOf(trustBundle(read(STORE)["ca.crt"]!)), issuersOf(read(STORE)["ca.crt"]!));
        await skipWait();
        await assert.rejects(call(read(STORE), client()), refused);
        await call(read(STORE), read("demo-client"));
      });

    it("trusts no more after its CA Secret is deleted", async () => {
      const { fixture, pass, callFrom } = await clusterUnder(() => intermediate(EC));
      await fixture.kube.delete(RESOURCES.secrets, { namespace: "ns", name: "demo-ca" });
      await pass();
      await callFrom("ca");
      for (const signer of ["other", "root"]) await assert.rejects(callFrom(signer), refused);
    });

    it("accepts additionalCAs while they are listed, and reports a damaged list", async () => {
      const { fixture, pass, callFrom } = await clusterUnder(() => intermediate(EC));
      const list = (additionalCAs: string) => {
        fixture.edit(CLUSTERS, "demo", { spec: { tls: { additionalCAs } } });
        return pass();
      };
      assert.equal(await list(text("other.crt") + text("root.crt")), "");
      await callFrom("other");
      await assert.rejects(callFrom("root"), refused);
      const damaged = text("root.crt").slice(0, 99);
      assert.match(await list(`${damaged}\n${text("other.crt")}`), /not a list of complete PEM certificates/);
      await callFrom("other");
      await list(damaged);
      await assert.rejects(callFrom("other"), refused);
    });

    it("keeps the certificates that 0.3.0 has written", async () => {
      const { fixture, pass, read, callFrom } = await clusterUnder(() => intermediate(EC));
      const before = read(STORE);
      fixture.edit(RESOURCES.secrets, STORE, { data: base64({ "ca.crt": text("ca.crt") + text("root.crt") }) });
      await assert.rejects(callFrom("other"), refused);
      await pass();
      assert.deepEqual(read(STORE), before);
    });
  });

  it("keeps a certificate whose replacement does not verify", async () => {
    const { fixture, pass, give } = await runningCluster();
    await give(intermediate(`${EC} -addext nameConstraints=excluded;DNS:corp.test`));
    assert.equal(await pass(120_000), "");
    assert.match(await pass(0, { clusterDomain: "corp.test" }), /svc\.corp\.test.*name constraints/);
    assert.deepEqual(fixture.writes, []);
  });

  it("keeps the old CA when the new one becomes unusable during distribution", async () => {
    const { fixture, pass, give } = await runningCluster();
    await give(openssl("ca", EC));
    await give({});
    assert.match(await pass(120_000), /tls\.crt is missing/);
    assert.deepEqual(fixture.writes, []);
  });

  it("replaces a certificate with the wrong authority key ID in one pass", async () => {
    const { fixture, pass, read, give, leaf } = await runningCluster();
    await give(intermediate(EC, `${EC} -addext subjectKeyIdentifier=0102`));
    await pass(120_000);
    const ca = { keyPem: text("ca.key"), certPem: openssl("ca", "-key ca.key")["tls.crt"]! };
    const request = { ...leaf(), commonName: "demo-store-0", uri: leaf().uris[0]!, usages: "both" } as const;
    const bad = await issue({ ...request, ca, validMs: 86_400_000, nowMs: Date.now(), rng: nodeRng });
    fixture.edit(RESOURCES.secrets, STORE, { data: base64({ "tls.crt": bad.certPem, "tls.key": bad.keyPem }) });
    await assert.rejects(call(read(STORE), read("demo-client")));
    assert.equal(await pass(), "");
    await call(read(STORE), read("demo-client"));
  });

  it("admits a P-384 client certificate on the native port", async () => {
    const { pass, read, give } = await runningCluster();
    await give(openssl("ca", EC));
    await pass(120_000);
    const [uri] = describeCertificate(read("demo-client")["tls.crt"]!).uris;
    await call(
      read(STORE),
      openssl("me", `${EC} -addext basicConstraints=CA:FALSE -addext subjectAltName=URI:${uri!}`, "ca"),
    );
  });
});
