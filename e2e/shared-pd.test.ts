/** Three clusters on one PD, each with a CA of its own. Runs the built programs. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { rmSync, writeFileSync } from "node:fs";
import type { RheaClient } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import { RAFT_PORT_OFFSET, RheaError, callerUri, callOnce, type TlsFiles } from "@rhea/common";
import { nodeRng } from "@rhea/common/env-node";
import { grpcNet } from "@rhea/rpc";
import { createCa, issue } from "@rhea/operator";
import { KvMethods, PdMethods } from "@rhea/proto";
import { folderPerSuite, succeeds } from "@rhea/testkit";
import { freeAddresses } from "./harness/hand-cluster.js";
import { launchMember, ready, type Member } from "./harness/members.js";
import { metricsOf } from "./harness/probes.js";
import { killAll, launch, PROGRAMS, until } from "./harness/process.js";
import { tlsFlags } from "./harness/tls-cluster.js";

const [HOST, A, B] = [7, 8, 9];
const validity = () => ({ nowMs: Date.now(), validMs: 86_400_000, rng: nodeRng });
const newCa = () => createCa({ name: "test", ...validity() });
type Ca = Awaited<ReturnType<typeof newCa>>;

describe("clusters that share a PD @long", function () {
  this.timeout(240_000);
  const folder = folderPerSuite();
  let pdAddress = "";
  let pd: Member;
  let files = 0;
  const cas = new Map<number, Ca>();
  const stores = new Map<number, Member>();
  const clients = new Map<number, RheaClient>();
  const caOf = (id: number) => cas.get(id) ?? assert.fail();
  const kv = (id: number) => clients.get(id) ?? assert.fail();
  const write = (text: string) => {
    const path = folder(`${files++}.pem`);
    writeFileSync(path, text);
    return path;
  };
  const certificate = async (
    clusterId: number,
    role: string,
    name: string,
    ca = caOf(clusterId),
  ): Promise<TlsFiles> => {
    const names = {
      commonName: name,
      dnsNames: [],
      ipAddresses: ["127.0.0.1"],
      uri: callerUri({ clusterId, role, name }),
    };
    const { certPem, keyPem } = await issue({ ca, usages: "both", ...names, ...validity() });
    const own = cas.get(clusterId)?.certPem ?? "";
    const trusted = role === "admin" && clusterId !== HOST ? own + caOf(HOST).certPem : own;
    return { caFile: write(trusted), certFile: write(certPem), keyFile: write(keyPem) };
  };
  const startPd = async (...flags: string[]) => {
    const tls = tlsFlags(await certificate(HOST, "pd", "pd-0"));
    const all = ["--cluster-id", String(HOST), ...tls, ...flags];
    pd = await ready(launchMember("pd", folder("pd-0"), all, pdAddress), 60_000);
  };
  const rheactl = async (clusterId: number, ...args: string[]) => {
    const tls = tlsFlags(await certificate(clusterId, "admin", "root"), "--");
    const running = launch(PROGRAMS.rheactl, ["--pd", pdAddress, "--timeout", "30s", ...tls, ...args]);
    assert.equal((await running.ended).code, 0, running.said());
    return running.said();
  };
  /** The code with which one call on a new connection ends. */
  const tryCall = (tls: TlsFiles, clusterId: number, address = pdAddress, method: object = PdMethods.GetStores) =>
    callOnce(grpcNet({ tls }), address, method as typeof PdMethods.GetStores, { header: { clusterId } }, 30_000).then(
      () => "ok",
      (error: unknown) => RheaError.from(error).code,
    );
  const isHeard = async (id: number) => (await kv(id).admin.stores())[0]?.connected === true;

  before(async () => {
    [pdAddress = ""] = await freeAddresses(1);
    for (const id of [HOST, A, B]) cas.set(id, await newCa());
    await startPd();
    for (const id of [A, B])
      await rheactl(HOST, "pd", "clusters", "add", `${id}`, "--guest-ca-file", write(caOf(id).certPem));
    const starting = [HOST, A, B].map(async (id) => {
      // All have the same name, and none is told its cluster: its certificate says it.
      const tls = tlsFlags(await certificate(id, "store", "store-0"));
      const flags = ["--pd", pdAddress, "--engine", "memory", ...tls, "--tls.pd-ca-file", write(caOf(HOST).certPem)];
      stores.set(id, await ready(launchMember("store", folder(`${id}`, "store-0"), flags), 90_000));
      clients.set(
        id,
        await connect({ pd: [pdAddress], tls: await certificate(id, "admin", "root"), timeoutMs: 60_000 }),
      );
      await kv(id).put("whose", `${id}`);
    });
    await Promise.all(starting);
  });
  after(async () => {
    for (const client of clients.values()) await client.close();
    await killAll();
  });

  it("lets each CA vouch for its own cluster alone", async () => {
    for (const signer of [HOST, A, B]) {
      for (const named of [HOST, A, B]) {
        const tls = await certificate(named, "admin", "root", caOf(signer));
        assert.equal(
          await tryCall(tls, named),
          signer === named ? "ok" : "PERMISSION_DENIED",
          `${signer} for ${named}`,
        );
      }
    }
    const unnamed = { commonName: "old", dnsNames: [], uri: "https://example.com/", usages: "both" } as const;
    const { certPem, keyPem } = await issue({ ca: caOf(A), ...unnamed, ...validity() });
    const withoutRole = { caFile: write(caOf(HOST).certPem), certFile: write(certPem), keyFile: write(keyPem) };
    assert.equal(await tryCall(withoutRole, HOST), "PERMISSION_DENIED");
  });

  it("lets a guest reach nothing of the host or of another guest", async () => {
    const tls = await certificate(A, "admin", "root");
    assert.deepEqual([await tryCall(tls, HOST), await tryCall(tls, B)], ["CLUSTER_MISMATCH", "CLUSTER_MISMATCH"]);
    for (const method of Object.values(PdMethods).filter(({ isForGuests }) => !isForGuests))
      assert.equal(await tryCall(tls, HOST, pdAddress, method), "PERMISSION_DENIED", method.path);
    const raft = pdAddress.replace(/\d+$/, (port) => String(Number(port) + RAFT_PORT_OFFSET));
    assert.equal(await tryCall(tls, A, raft), "UNAVAILABLE");
    assert.equal(await tryCall(tls, 0, stores.get(HOST)?.address, KvMethods.Routes), "UNAVAILABLE");
    const byHost = await certificate(A, "admin", "root", caOf(HOST));
    assert.equal(await tryCall(byHost, 0, stores.get(A)?.address, KvMethods.Routes), "UNAVAILABLE");
  });

  it("refuses what is no CA, and follows a guest to a new one", async () => {
    const { admin } = kv(HOST);
    await assert.rejects(admin.addGuest({ clusterId: 20, authorities: "text" }), { code: "INVALID_ARGUMENT" });
    for (const id of [HOST, A]) {
      // Another certificate with the subject and the key identifier of that cluster's CA.
      const der = Buffer.from(new X509Certificate(caOf(id).certPem).raw);
      der.writeUInt8(der.readUInt8(der.length - 1) ^ 1, der.length - 1);
      const authorities = new X509Certificate(der).toString();
      await assert.rejects(admin.addGuest({ clusterId: 21, hasData: false, authorities }), { message: /cannot tell/ });
    }
    const [first, second] = [await newCa(), await newCa()];
    const codes = async (...trusted: Ca[]) => {
      await admin.addGuest({ clusterId: 20, hasData: false, authorities: trusted.map((ca) => ca.certPem).join("") });
      return Promise.all(
        [first, second].map(async (ca) => (await tryCall(await certificate(20, "admin", "x", ca), 20)) === "ok"),
      );
    };
    assert.deepEqual(await codes(first), [true, false]);
    assert.deepEqual(await codes(first, second), [true, true]);
    assert.deepEqual(await codes(second), [false, true]);
    await admin.removeGuest(20);
  });

  // A suite of its own runs last.
  describe("at the end", () => {
    it("keeps data and metrics apart, rebuilds each cluster after PD lost all, and lets one go unnoticed", async () => {
      const metrics = () => metricsOf(pd.status);
      assert.match(
        await metrics(),
        /^rhea_pd_regions 1\nrhea_pd_regions\{guest="8"\} 1\nrhea_pd_regions\{guest="9"\} 1$/m,
      );
      assert.match(await metrics(), /^rhea_pd_stores\{guest="9",state="up"\} 1$/m);

      await pd.process.stop("SIGKILL");
      rmSync(folder("pd-0"), { recursive: true });
      await startPd("--initial-state", "lost");
      for (const id of [A, B])
        await kv(HOST).admin.addGuest({ clusterId: id, authorities: caOf(id).certPem, hasData: true });
      for (const id of [A, B, HOST]) {
        await until(`the store of ${id} speaks`, () => isHeard(id), 60_000);
        assert.equal((await kv(id).admin.clusterInfo()).loss?.rebuiltAt, 0);
        await until(`${id} is rebuilt`, () => succeeds(kv(id).admin.rebuildRecords({ preview: false })), 60_000);
      }
      for (const id of [HOST, A, B]) {
        await until(`the store of ${id} is back`, () => isHeard(id), 60_000);
        assert.equal((await kv(id).get("whose"))?.toString(), `${id}`);
      }

      const logged = () =>
        [HOST, B].map((id) => stores.get(id)?.process.said().split("heartbeats to PD are failing").length);
      const before = logged();
      await rheactl(HOST, "pd", "clusters", "remove", `${A}`, "--yes", "--force");
      assert.notEqual(await tryCall(await certificate(A, "admin", "root"), A), "ok");
      for (const id of [HOST, B]) {
        await kv(id).put("after", "yes");
        assert.ok(await isHeard(id));
      }
      assert.deepEqual(logged(), before);
      assert.doesNotMatch(await metrics(), /guest="8"/);
      assert.match(await rheactl(HOST, "pd", "clusters", "list"), /LEVEL\n +9 +serving +1\/1 +1 +\d+\n$/);
    });
  });
});
