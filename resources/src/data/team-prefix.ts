/**
 * Records which namespace has been given the prefix of its name, in the key `.rheateams/NAMESPACE`, and which has a
 * keyspace, in `.rheateams/NAMESPACE/NAME`. The records are in the store itself, so that they reach a standby and a
 * restored cluster together with the team's keys.
 */
import type { RheaClient } from "@rhea/client";

const RECORD_PREFIX = ".rheateams/";

/** When a namespace without a record of its own gets one. `ifFirst`: unless an earlier one of its name has it. */
export type ClaimRule = "always" | "ifFirst" | "ifUnused" | "never";

/** Whose the keys are: the namespace's own, those of an earlier namespace of its name, or somebody else's. */
export type ClaimResult = "own" | "earlier" | "used";

/**
 * @param name `NAMESPACE`, or `NAMESPACE/NAME` for a RheaKeyspace
 * @param tenant `CLUSTER/UID`, which identify the Kubernetes cluster and the namespace. UIDs differ in another
 *   Kubernetes cluster, so a record that was made there passes to the namespace of the same name.
 */
export async function claimPrefix(
  client: RheaClient,
  name: string,
  rule: ClaimRule,
  tenant: string,
): Promise<ClaimResult> {
  const recorded = (await client.get(RECORD_PREFIX + name))?.toString();
  if (recorded === tenant) return "own";
  const isEarlier = recorded?.split("/")[0] === tenant.split("/")[0];
  const isGiven = rule === "always" || (!isEarlier && (recorded !== undefined || rule === "ifFirst"));
  if (!isGiven && (rule !== "ifUnused" || (await isUsed(client, `${name}/`)))) return isEarlier ? "earlier" : "used";
  await client.put(RECORD_PREFIX + name, tenant);
  return "own";
}

/** The prefixes that namespaces have been given, in key order. */
export async function claimedPrefixes(client: Pick<RheaClient, "iterator">): Promise<string[]> {
  const records = await Array.fromAsync(client.iterator({ prefix: RECORD_PREFIX }));
  const names = records.map(({ key }) => String(key).slice(RECORD_PREFIX.length));
  return names.flatMap((name) => (name.includes("/") ? [] : `${name}/`));
}

async function isUsed(client: RheaClient, prefix: string): Promise<boolean> {
  if ((await client.scan({ prefix, limit: 1 })).length > 0) return true;
  for (const rows of [client.locks({ prefix }), client.sequences({ prefix }), client.scanHistory({ prefix })])
    for await (const _ of rows) return true;
  return false;
}
