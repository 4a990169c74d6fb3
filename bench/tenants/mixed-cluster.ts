/** A TLS cluster with two native users and two keyspaces. Each has its own region, and one store leads them all. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { writeFileSync } from "node:fs";
import type { Admin } from "@rhea/client";
import type { TlsFiles } from "@rhea/common";
import { nodeRng } from "@rhea/common/env-node";
import { createCa, issue } from "@rhea/operator";
import { until } from "../../e2e/harness/process.js";
import { PD, TlsCluster } from "../../e2e/harness/tls-cluster.js";
import { splitFurther } from "../kv/regions.js";
import { runThenStop } from "../kv/subject.js";
import { withStoreQuota, type Servers } from "./clusters.js";

const TIMEOUT_MS = 60_000;

/** A user, who may write below `NAME/`, and a keyspace of the same name. */
interface Credentials {
  readonly native: { readonly pd: string[]; readonly tls: TlsFiles };
  readonly loaderFlags: readonly string[];
}

export interface MixedCluster {
  readonly servers: Servers;
  readonly quiet: Credentials;
  readonly flood: Credentials;
}

async function createTenants(cluster: TlsCluster, admin: Admin, name: string): Promise<Credentials> {
  const validity = { nowMs: Date.now(), validMs: 86_400_000, rng: nodeRng };
  const ca = await createCa({ name, isNameExact: true, ...validity });
  const own = await issue({ ca, commonName: "root", dnsNames: [], ipAddresses: [], usages: "client", ...validity });
  const settings = { clientCas: { certificates: [new X509Certificate(ca.certPem).raw] } };
  await admin.keyspaces.create(name, { settings }, { timeoutMs: TIMEOUT_MS });
  await cluster.untilKnown(name);
  const tls = await cluster.certificate("client", name);
  const [certFile, keyFile] = [`${tls.certFile}.etcd`, `${tls.keyFile}.etcd`];
  writeFileSync(certFile, own.certPem);
  writeFileSync(keyFile, own.keyPem);
  return {
    native: { pd: [cluster.address(PD)], tls },
    loaderFlags: [`-ca=${tls.caFile}`, `-cert=${certFile}`, `-key=${keyFile}`],
  };
}

async function regionsLedElsewhere(admin: Admin, storeId: number): Promise<number[]> {
  const { routes } = await admin.regions();
  return routes.filter(({ leader }) => leader?.storeId !== storeId).flatMap(({ region }) => region?.regionId ?? []);
}

async function moveLeaders(admin: Admin, storeId: number): Promise<void> {
  const move = async () => {
    const ids = await regionsLedElsewhere(admin, storeId);
    // PD refuses while a region has another operation.
    await Promise.allSettled(ids.map((regionId) => admin.addOperation({ kind: "transfer-leader", regionId, storeId })));
    return ids.length === 0;
  };
  await until("one store leads all regions", move, TIMEOUT_MS);
}

export function withMixedCluster<T>(
  storeCores: number | undefined,
  use: (cluster: MixedCluster) => Promise<T>,
): Promise<T> {
  const cluster = new TlsCluster([], ["--etcd.address", "127.0.0.1:0"]);
  const run = async () => {
    const { admin } = await cluster.open();
    const list = ["quiet", "flood"].map((name) => ({
      name,
      grants: [{ prefix: `${name}/`, access: "write" as const }],
    }));
    const noScheduling = { leaderBalanceLimit: 0, hotReadLimit: 0, hotWriteLimit: 0, scatterLimit: 0, mergeLimit: 0 };
    await admin.setClusterConfig({ ...noScheduling, users: { list } });
    await until("each user has a region", () => splitFurther(admin, ["quiet/"]), TIMEOUT_MS);
    const [quiet, flood] = [await createTenants(cluster, admin, "quiet"), await createTenants(cluster, admin, "flood")];
    const { storeId, etcdUrl } = (await admin.stores())[0]?.store ?? assert.fail("PD knows no store");
    await moveLeaders(admin, storeId);
    const pids = new Map([...cluster.processes].map(([name, { pid }]) => [name, pid]));
    const servers = { tenants: [new URL(etcdUrl).host], pids: [...pids.values()] };
    const result = await withStoreQuota(pids, storeCores, () => use({ servers, quiet, flood }));
    assert.deepEqual(await regionsLedElsewhere(admin, storeId), [], "leaders moved during the measurement");
    return result;
  };
  let closing: Promise<void> | undefined;
  return runThenStop(run, () => (closing ??= cluster.close()));
}
