/** What `recover NAME` prints for a script that passes no flag. It reads only the status, and changes nothing. */
import type { StoreStatus } from "@rhea/operator";
import { renderDocument, write } from "../output.js";
import { findRheaCluster } from "./cluster-objects.js";
import type { PluginContext } from "./context.js";

/** Prints the regions without a quorum and the stores whose return would give it back. */
export async function reportQuorum({ kube, cli, output }: PluginContext, name: string): Promise<void> {
  const { status } = await findRheaCluster(kube, name);
  const { regions, stores = [] } = status;
  const missing = stores.filter(({ ready }) => !ready);
  if (output !== "table") {
    await write(cli.stdout, renderDocument(output, { regions: regions ?? null, missingStores: missing }));
    return;
  }
  if (regions === undefined || regions.total === 0) {
    await write(
      cli.stdout,
      `${name}: the placement driver has not reported its regions: bring its members back first (kubectl rhea explain ${name}); if stores are lost too, or a recovery was interrupted, run this with --dry-run, then --yes\n`,
    );
    return;
  }
  if (regions.noQuorum === 0) {
    await write(
      cli.stdout,
      `${name}: every region has a quorum (${regions.total} in total): there is nothing to recover\n`,
    );
    return;
  }
  await write(cli.stdout, `${name}: ${regions.noQuorum} of ${regions.total} regions have no quorum and cannot write\n`);
  for (const store of missing) await write(cli.stdout, `${describe(store)}\n`);
  await write(
    cli.stdout,
    `bring back one of these with its volume and the regions serve again without loss; to force a new quorum, run kubectl rhea recover ${name} --dry-run, then --yes\n`,
  );
}

function describe({ name, state, regions, message }: StoreStatus): string {
  return `  ${name}: ${state}, ${regions ?? 0} regions${message === undefined ? "" : `, ${message}`}`;
}
