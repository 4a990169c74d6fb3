/** The result of a backup or restore job, which the operator reads from the pod's termination message. */
import { writeFile } from "node:fs/promises";
import { resolve } from "node:path";
import { RheaError, writeError } from "@rhea/common";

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

/**
 * Writes a failure that has a cause for the operator to act on: the cause as JSON, then the error as it is printed. A
 * pod's log is its termination message only while this file is empty.
 */
export async function writeFailure(cwd: string, file: string | undefined, thrown: unknown): Promise<void> {
  const { code, message, details } = RheaError.from(thrown);
  const cause = JSON.stringify(details, ["hasNoBackups", "lastPointTime"]);
  if (file === undefined || cause === "{}") return;
  // The job's own error matters more than a failure to write it.
  await writeFile(resolve(cwd, file), `${cause}\nerror ${code}: ${message.slice(0, 1_000)}\n`).catch(() => undefined);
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
