/** Reads what a cluster serves and what a restore point holds, in one form. */
import { materializePoint, resolvePoint, type PointSelector, type Repository } from "@rhea/backup";
import { RheaError, toLatin1 } from "@rhea/common";
import { ROW } from "@rhea/etcd";
import { ROW_KINDS, keyspaceRange } from "@rhea/proto";
import { HeaderResponse, KeyValue } from "@rhea/proto/etcd";
import { ALL_KEYS, type Response, type Step } from "../keyspaces/model.js";
import { encode, kvOf } from "../keyspaces/wire.js";
import { KEYSPACE, type Site } from "./sites.js";

/** Values by key. The keyspace's keys have the prefix `ETCD`. */
export type Contents = ReadonlyMap<string, string>;
export const ETCD = "etcd:";
/** In the name of every native key with a TTL. */
export const EXPIRING = "/ttl";
const ETCD_TIMEOUT_MS = 1_000;

/** Sends one request to the keyspace. Rejects with UNAVAILABLE for any failure. */
export function callEtcd({ ports, pickAny, queue }: Site, step: Step): Promise<Response & { revision: number }> {
  const { method, bytes, read } = encode({ success: [step] });
  return new Promise((resolve, reject) => {
    const onEnd = ({ message }: { message: string }): void => reject(new RheaError("UNAVAILABLE", message));
    const onMessage = (response: Uint8Array): void =>
      resolve({ ...read(response), revision: HeaderResponse.decode(response).header?.revision ?? 0 });
    const rpc = pickAny(ports.filter(({ isOpen }) => isOpen))?.call(KEYSPACE, method, { onMessage, onEnd });
    rpc?.send(bytes);
    queue.plan(ETCD_TIMEOUT_MS, () => (rpc === undefined ? onEnd({ message: "no store is up" }) : rpc.cancel()));
  });
}

/** Waits until the site serves reads. */
export async function readSite(site: Site): Promise<Contents> {
  const contents = new Map<string, string>();
  await site.until(`cluster ${site.clusterId} served no reads`, async () => {
    const entries = await site.client.scan({ start: "a", end: "z" });
    const { results } = await callEtcd(site, { kind: "range", ...ALL_KEYS, revision: 0, limit: 0 });
    for (const { key, value } of entries) contents.set(toLatin1(key), value.toString());
    for (const { key, value } of results[0]?.kvs ?? []) contents.set(ETCD + key, value);
    return "";
  });
  return contents;
}

/** The rows that a restore of this point would write. */
export async function readPoint(
  repository: Repository,
  selector: PointSelector,
): Promise<{ id: string; clusterId: number; contents: Contents }> {
  const point = await resolvePoint(repository, selector);
  const materialized = await materializePoint(repository, point);
  const contents = new Map<string, string>();
  for await (const batch of materialized.rows(ROW_KINDS.values.prefix))
    for (const { key, value } of batch) contents.set(key, value.toString());
  const start = keyspaceRange(KEYSPACE).start + ROW.version;
  for await (const batch of materialized.rows(ROW_KINDS.keyspaces.prefix, { start, end: `${start}\xff` })) {
    for (const { key, value, version } of batch.map((row) => kvOf(KeyValue.decode(row.value)))) {
      if (version === 0) contents.delete(ETCD + key);
      else contents.set(ETCD + key, value);
    }
  }
  await materialized.close();
  return { id: point.id, clusterId: point.clusterId, contents };
}

/** Keys with a TTL are left out, because the two were read at different times. */
export function findDifference(actual: Contents, expected: Contents): string | undefined {
  for (const key of [...actual.keys(), ...expected.keys()])
    if (!key.includes(EXPIRING) && actual.get(key) !== expected.get(key))
      return `${key} is ${actual.get(key) ?? "absent"}, not ${expected.get(key) ?? "absent"}`;
  return undefined;
}
