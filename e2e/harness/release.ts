/** Lets the packaging tests share one release build. Tests only. */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";

/**
 * The folder that `npm run release -- "$RHEA_RELEASE_DIR"` wrote. Undefined without that variable: a test then builds
 * what it needs. Tests must not change the folder.
 */
export function prebuiltRelease(): string | undefined {
  const folder = process.env["RHEA_RELEASE_DIR"];
  if (folder === undefined || folder === "") return undefined;
  if (!existsSync(join(folder, "SHA256SUMS")))
    throw new Error(`RHEA_RELEASE_DIR is ${folder}, which has no release: run \`npm run release -- ${folder}\``);
  return resolve(folder);
}
