/** Lets the packaging tests share one release build. Tests only. */
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { inClone } from "./page.js";

/** npm's arguments to install into the current folder, and what it prints if no registry answers. */
export const INSTALL = ["install", "--prefix=.", "--ignore-scripts", "--prefer-offline", "--no-audit", "--no-fund"];
export const NO_REGISTRY =
  /code (?:ENOTFOUND|EAI_AGAIN|ECONNREFUSED|ECONNRESET|ENETUNREACH|ETIMEDOUT|ENOTCACHED|FETCH_ERROR)/;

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

/** Returns a folder with the packages' tarballs: the prebuilt release, or else `folder`, into which it packs them. */
export function packedTarballs(folder: string): string {
  const prebuilt = prebuiltRelease();
  if (prebuilt !== undefined) return prebuilt;
  execFileSync(process.execPath, [inClone("scripts/packages.mjs"), folder], { stdio: "pipe", timeout: 400_000 });
  return folder;
}
