// The type declarations that the packages ship.
import { execFileSync } from "node:child_process";
import { renameSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../setup.mjs";
import { withLock } from "../setup/lock.mjs";

/**
 * Writes the `.d.ts` files of some workspaces and their dependencies into `dist`, without checking types.
 * It holds the clone's lock, because tsc does not write atomically: a concurrent call waits, and then finds the files
 * up to date.
 *
 * @param {readonly string[]} folders
 */
export async function emitDeclarations(folders) {
  const tsc = join(ROOT, "node_modules/@typescript/native/bin/tsc");
  await withLock(ROOT, () => {
    execFileSync(process.execPath, [tsc, "--build", "--noCheck", ...folders], { cwd: ROOT, stdio: ["ignore", 2, 2] });
  });
}

/**
 * Joins the declarations that an entry point needs into one file, which imports no workspace.
 *
 * @param {string} entry a `.d.ts` file of the client, by path from the root
 * @param {string} outfile path from the root
 */
export async function rollUpDeclarations(entry, outfile) {
  const { Extractor, ExtractorConfig } = await import("@microsoft/api-extractor");
  const compilerOptions = { target: "esnext", module: "nodenext", types: ["node"], skipLibCheck: true };
  const temporary = join(ROOT, `${outfile}.${process.pid}.d.ts`);
  const config = ExtractorConfig.prepare({
    configObjectFullPath: undefined,
    packageJsonFullPath: join(ROOT, "client/package.json"),
    configObject: {
      projectFolder: ROOT,
      mainEntryPointFilePath: join(ROOT, entry),
      bundledPackages: ["@rhea/*"],
      newlineKind: "lf",
      compiler: { overrideTsconfig: { compilerOptions, files: [entry] } },
      dtsRollup: { enabled: true, untrimmedFilePath: temporary },
    },
  });
  const { errorCount } = Extractor.invoke(config, {
    messageCallback: (message) => (message.handled = message.logLevel !== "error"),
  });
  if (errorCount > 0) throw new Error(`API Extractor could not write ${outfile}`);
  renameSync(temporary, join(ROOT, outfile));
}
