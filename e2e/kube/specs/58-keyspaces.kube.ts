/** Two tenants get an etcd each, which only their own certificates open; their data stay or go as the policy says. */
import assert from "node:assert/strict";
import { randomBytes, randomInt } from "node:crypto";
import { on } from "node:events";
import { status } from "@grpc/grpc-js";
import { createCa, issue } from "@rhea/operator";
import { WatchRequest, WatchResponse } from "@rhea/proto/etcd";
import { resource } from "../../harness/local-cluster.js";
import {
  conditionOf,
  connectEtcd,
  etcdGet,
  etcdPut,
  keyspaceFiles,
  until,
  useLane,
  type RheaClusterObject,
  type KeyspaceFiles as Files,
} from "../harness/index.js";

const key = Buffer.from("k");
const bytes = (encoded: { finish(): Uint8Array }) => Buffer.from(encoded.finish());
const deadline = () => ({ deadline: Date.now() + 15_000 });

const put = (files: Files, value: string) => etcdPut(files, "k", value);
const get = (files: Files) => etcdGet(files, "k");

/** A refusal may also end the connection, so whoever calls this shows next to it that the Service answers others. */
function assertRefused(files: Files): Promise<void> {
  const codes = [status.PERMISSION_DENIED, status.UNAUTHENTICATED, status.NOT_FOUND, status.UNAVAILABLE];
  return assert.rejects(get(files), ({ code }: { code: status }) => codes.includes(code));
}

describe("keyspaces", () => {
  const lane = useLane({ operator: true });
  const demo = () => lane.rheaCluster("demo");
  const tenant = useLane();
  let a: Files, b: Files;

  async function keyspace(name: string, spec: object = {}, home = lane): Promise<Files> {
    await home.apply(resource("RheaKeyspace", name, { clusterName: "demo", ...spec }));
    return keyspaceFiles(home, name);
  }

  it("each tenant puts, gets and watches its own keys through the Service", async () => {
    await demo().apply({
      pd: { replicas: 1, storage: { size: "1Gi" } },
      stores: { replicas: 3, storage: { size: "1Gi" } },
      etcd: { enabled: true },
    });
    await demo().untilReady(120_000);
    [a, b] = await Promise.all([keyspace("a"), keyspace("b", { deletionPolicy: "Delete" })]);
    const client = connectEtcd(a);
    const stream = client.makeBidiStreamRequest(
      "/etcdserverpb.Watch/Watch",
      bytes,
      (answer) => WatchResponse.decode(answer),
      deadline(),
    );
    stream.on("error", () => undefined); // cancelled below
    stream.write(WatchRequest.encode({ createRequest: { key } }));
    for await (const [{ created, events }] of on(stream, "data") as AsyncIterable<[WatchResponse]>) {
      if (created) await put(b, "of b").then(() => put(a, "of a"));
      if (events.length === 0) continue;
      assert.equal(Buffer.from(events[0]?.kv?.value ?? []).toString(), "of a");
      break;
    }
    stream.cancel();
    client.close();
    assert.deepEqual([await get(a), await get(b)], [["of a"], ["of b"]]);
  });

  it("a self-made CA of a keyspace's name is refused", async () => {
    const made = {
      nowMs: Date.now(),
      validMs: 3_600_000,
      rng: { int: (bound: number) => randomInt(bound), bytes: (length: number) => randomBytes(length) },
    };
    const ca = await createCa({ ...made, name: "b", isNameExact: true });
    const { certPem, keyPem } = await issue({ ...made, ca, commonName: "root", dnsNames: [], usages: "client" });
    await assertRefused({ ...a, "tls.crt": certPem, "tls.key": keyPem });
    assert.deepEqual(await get(b), ["of b"]);
  });

  it("a keyspace in an allowed namespace shares no data with one of the same name", async () => {
    const allow = (allowedNamespaces: readonly string[]) =>
      lane.patch("RheaCluster", "demo", { spec: { etcd: { allowedNamespaces } } });
    await allow([tenant.namespace]);
    const other = await keyspace("a", { clusterNamespace: lane.namespace, deletionPolicy: "Delete" }, tenant);
    assert.deepEqual(await get(other), []);
    await put(other, "of the tenant");
    assert.deepEqual([await get(a), await get(other)], [["of a"], ["of the tenant"]]);
    await allow([]);
    const reason = async () => conditionOf(await tenant.get<RheaClusterObject>("RheaKeyspace", "a"), "Ready")?.reason;
    await until("access is withdrawn", async () => (await reason()) === "NamespaceNotAllowed", 30_000);
    await assertRefused(other);
    await allow([tenant.namespace]);
    assert.deepEqual(await until("access is restored", () => get(other), 30_000), ["of the tenant"]);
    await tenant.remove("Namespace", tenant.namespace, { waitMs: 60_000 });
    await assertRefused(other);
    assert.deepEqual(await get(a), ["of a"]);
  });

  it("the Service becomes a NodePort and a ClusterIP again", async () => {
    const actual = () => lane.kubectl(["get", "service", "demo-etcd", "-o", "jsonpath={.spec.type}"]);
    for (const type of ["NodePort", null]) {
      await lane.patch("RheaCluster", "demo", { spec: { etcd: { service: { type } } } });
      await until("the type has changed", async () => (await actual()) === (type ?? "ClusterIP"), 30_000);
      assert.deepEqual(await get(a), ["of a"]);
    }
  });

  it("Retain locks the certificate out, and the next object adopts the data", async () => {
    await lane.remove("RheaKeyspace", "a", { waitMs: 30_000 });
    await assertRefused(a);
    assert.deepEqual(await get(await keyspace("a")), ["of a"]);
    await assertRefused(a);
  });

  it("Delete removes the data", async () => {
    await lane.remove("RheaKeyspace", "b", { waitMs: 30_000 });
    assert.deepEqual(await get(await keyspace("b")), []);
    await assertRefused(b);
  });
});
