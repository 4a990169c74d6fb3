/**
 * Prevents splits and merges of a region that holds an etcd keyspace. Uses only replicated state, so all replicas
 * agree.
 */
import { ROW } from "@rhea/etcd";
import { keyspaceAt } from "@rhea/proto";
import type { RegionDescriptor } from "../../format/descriptor.js";
import { KEYSPACES } from "../../format/keys.js";
import type { KvEngine } from "../../kv/engine.js";

/** Why a region can neither split nor merge, if it holds a keyspace. */
export function whyUnsplittable({ start, end }: RegionDescriptor, rows: Pick<KvEngine, "get">): string | undefined {
  const name = keyspaceAt(start, end);
  if (name === undefined || rows.get(KEYSPACES + start + ROW.record) === undefined) return undefined;
  return `it holds the keyspace ${name}, which stays one region until it is deleted`;
}
