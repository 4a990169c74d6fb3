/** `rheactl offline procedures`. */
import { renderTable } from "@rhea/common";
import { readProcedures } from "@rhea/store/offline";
import type { Reporting } from "../diagnostics.js";
import { renderRecord, write } from "../output.js";

/** Loads modules as a store would at its start. Throws INVALID_CONFIG with the file and line that would stop it. */
export async function proceduresCheck({ cli, output }: Reporting, paths: readonly string[]): Promise<void> {
  const all = readProcedures(paths).map(({ name, version, digest }) => ({ name, version, digest }));
  const table = () => renderTable(["NAME", "VERSION", "SHA-256"], all.map(Object.values));
  await write(cli.stdout, output === "table" ? table() : `${renderRecord(output, all)}\n`);
}
