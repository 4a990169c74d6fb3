import { writeFile } from "node:fs/promises";
import { resolve } from "node:path";
import { writeError } from "@rhea/common";

/** Writes `--result-file`, if given. It holds only the point, because a pod's termination message is limited to 4 KiB. */
export async function writeResultFile(
  cwd: string,
  file: string | undefined,
  { id, time }: { readonly id: string; readonly time: string },
): Promise<void> {
  if (file === undefined) return;
  await writeFile(resolve(cwd, file), `${JSON.stringify({ id, time })}\n`).catch((error: unknown) => {
    throw writeError("writing --result-file", error);
  });
}
