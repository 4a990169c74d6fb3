/** What `recover NAME` prints for a script that passes no flag. It reads only the status, and changes nothing. */
import type { RheaClusterStatus, StoreStatus } from "@rhea/operator";
import { printText } from "../commands/context.js";
import { findRheaCluster } from "./cluster-objects.js";
import type { PluginContext } from "./context.js";

/** Prints the regions without a quorum and the stores whose return would give it back. */
export async function reportQuorum(context: PluginContext, name: string): Promise<void> {
  const { regions, stores = [] } = (await findRheaCluster(context.kube, name)).status;
  const missing = stores.filter(({ ready }) => !ready);
  await printText(context, { regions: regions ?? null, missingStores: missing }, quorumText(name, regions, missing));
}

function quorumText(name: string, regions: RheaClusterStatus["regions"], missing: readonly StoreStatus[]): string {
  if (regions === undefined || regions.total === 0)
    return `${name}: the placement driver has not reported its regions: bring its members back first (kubectl rhea explain ${name}); if stores are lost too, or a recovery was interrupted, run this with --dry-run, then --yes\n`;
  if (regions.noQuorum === 0)
    return `${name}: every region has a quorum (${regions.total} in total): there is nothing to recover\n`;
  return [
    `${name}: ${regions.noQuorum} of ${regions.total} regions have no quorum and cannot write`,
    ...missing.map(describe),
    `bring back one of these with its volume and the regions serve again without loss; to force a new quorum, run kubectl rhea recover ${name} --dry-run, then --yes\n`,
  ].join("\n");
}

function describe({ name, state, regions, message }: StoreStatus): string {
  return `  ${name}: ${state}, ${regions ?? 0} regions${message === undefined ? "" : `, ${message}`}`;
}
