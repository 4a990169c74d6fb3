// Makes a clone ready to run: right Node, dependencies as the lock file says, everything built. `npm start`, `npm test`
// and the other scripts begin with it, so it may use nothing but Node itself, and costs next to nothing when there is
// nothing to do.
import { realpathSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { nodeRefusal } from "./node-version.mjs";
import { buildIsStale, runBuild } from "./setup/build.mjs";
import { commandsAreMissing, installIsStale, linkCommands, runInstall } from "./setup/install.mjs";
import { withLock } from "./setup/lock.mjs";
import { SetupError } from "./setup/setup-error.mjs";

/** The root of the repository. */
export const ROOT = fileURLToPath(new URL("..", import.meta.url)).replace(/[/\\]$/, "");

/**
 * Installs and builds what is missing or stale. Safe to run twice at once: the second waits for the first. All its
 * output goes to standard error, so that a command's own output stays clean.
 *
 * @param {{ root?: string, build?: boolean, scope?: import("./setup/sources.mjs").Scope }} [options] `build` (default
 *   true): false installs only; `scope` (default "all"): what to build
 * @throws {SetupError} with the cause and the next step
 */
export async function setup({ root = ROOT, build = true, scope = "all" } = {}) {
  if (installIsStale(root) !== undefined || commandsAreMissing(root) || (build && buildIsStale(root, scope))) {
    await withLock(root, async () => {
      const reason = installIsStale(root);
      if (reason !== undefined) runInstall(root, reason);
      if (commandsAreMissing(root)) linkCommands(root);
      if (build && buildIsStale(root, scope)) await runBuild(root, scope);
    });
  }
  if (!build || scope === "product") return; // the programs install the binding when they first need it
  const { installBinding } = await import("../binding/install.mjs"); // needs installed dependencies
  await installBinding();
}

/**
 * Runs {@link setup} for a script: prints what went wrong and ends the process.
 *
 * @param {Parameters<typeof setup>[0]} [options]
 */
export async function setupOrExit(options) {
  const refusal = nodeRefusal(process.versions.node);
  if (refusal !== undefined) exit(refusal);
  try {
    await setup(options);
  } catch (error) {
    if (!(error instanceof SetupError)) throw error;
    exit(error.message);
  }
}

/** @param {string} message */
function exit(message) {
  process.stderr.write(`${message}\n`);
  process.exit(1);
}

if (process.argv[1] && realpathSync(process.argv[1]) === realpathSync(fileURLToPath(import.meta.url))) {
  const { values } = parseArgs({ options: { product: { type: "boolean" } } });
  await setupOrExit({ scope: values.product ? "product" : "all" });
}
