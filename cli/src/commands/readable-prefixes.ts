/** Where a command that browses keys begins if it is given no prefix. */
import { RECORD_PREFIX, outermostPrefixes } from "@rhea/proto";
import type { CommandContext } from "./context.js";

/** A user's granted prefixes in key order, without RheaData's records. An administrator gets the empty one. */
export async function readablePrefixes(context: CommandContext): Promise<string[]> {
  const { pd, tls, gateway } = await context.target();
  if (gateway === undefined && (pd.length === 0 || tls === undefined)) return [""];
  const { user } = await (await context.admin()).clusterInfo();
  const grants = user?.grants.filter(({ prefix }) => !prefix.startsWith(RECORD_PREFIX)) ?? [];
  return grants.length > 0 ? outermostPrefixes(grants).sort() : [""];
}
