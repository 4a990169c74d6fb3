/** The result of a backup or restore job, which the operator reads from the pod's termination message. */
import { writeFile } from "node:fs/promises";
import { resolve } from "node:path";
import { writeError } from "@rhea/common";

/** A pod's termination message is limited to 4 KiB. */
const MAX_WARNINGS_BYTES = 3_000;
const MAX_WARNING_LENGTH = 400;

/**
 * Writes `--result-file`, if given: the point, and as many warnings as fit. An operator of another version may parse
 * it, so the field names must stay.
 */
export async function writeResultFile(
  cwd: string,
  file: string | undefined,
  { id, time }: { readonly id: string; readonly time: string },
  warnings: readonly string[] = [],
): Promise<void> {
  if (file === undefined) return;
  const result = { id, time, warnings: warnings.length === 0 ? undefined : truncate(warnings) };
  await writeFile(resolve(cwd, file), `${JSON.stringify(result)}\n`).catch((error: unknown) => {
    throw writeError("writing --result-file", error);
  });
}

function truncate(warnings: readonly string[]): readonly string[] {
  const shown: string[] = [];
  for (const warning of warnings) {
    const text = warning.length > MAX_WARNING_LENGTH ? `${warning.slice(0, MAX_WARNING_LENGTH)}...` : warning;
    if (Buffer.byteLength(JSON.stringify([...shown, text])) > MAX_WARNINGS_BYTES)
      return [...shown, `${warnings.length - shown.length} more omitted`];
    shown.push(text);
  }
  return shown;
}
