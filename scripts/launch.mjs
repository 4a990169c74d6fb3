// What the commands in */bin do, in a clone and in the installed package: run a built main.
import { spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { availableParallelism } from "node:os";
import { fileURLToPath } from "node:url";

/**
 * Runs a built main in this process. A fresh clone is built first. An existing build is taken as it is (`npm run build`
 * refreshes it): a command must not stop working because a source file is being edited.
 *
 * @param {string} main path from the root, such as `cli/dist/bin/rheactl.js`
 */
export async function launch(main) {
  const url = new URL(`../${main}`, import.meta.url);
  if (!existsSync(url)) {
    if (!existsSync(new URL("setup.mjs", import.meta.url))) {
      process.stderr.write(`${main} is missing: install again, and let npm run this package's prepare script\n`);
      process.exit(1);
    }
    const { setupOrExit } = await import("./setup.mjs");
    await setupOrExit({ scope: "product" });
  }
  process.argv[1] = fileURLToPath(url);
  await import(url.href);
}

/**
 * Runs a store, PD member or gateway. Its thread pool and allocator must be configured before Node starts, so unless
 * the caller has done that, the command runs again as a child process. The child stops when this process ends, even by
 * SIGKILL.
 *
 * @param {string} main path from the root
 */
export async function launchServer(main) {
  if (!("UV_THREADPOOL_SIZE" in process.env && "GLIBC_TUNABLES" in process.env)) return respawn();
  if (process.send !== undefined) {
    const stop = () => process.kill(process.pid, "SIGTERM");
    if (process.connected) process.once("disconnect", stop).channel?.unref();
    else stop();
  }
  await launch(main);
}

/**
 * Runs this command again with the environment of common/src/member-environment.ts, and passes on signals and the exit
 * code.
 */
function respawn() {
  const helpers = Math.max(1, Math.min(4, availableParallelism() - 1));
  const options = ["--max-semi-space-size=8", `--v8-pool-size=${helpers}`, process.env["NODE_OPTIONS"] ?? ""];
  const child = spawn(process.execPath, process.argv.slice(1), {
    stdio: ["inherit", "inherit", "inherit", "ipc"],
    env: {
      GLIBC_TUNABLES: "glibc.malloc.mmap_threshold=2097152:glibc.malloc.trim_threshold=8388608",
      UV_THREADPOOL_SIZE: "16",
      ...process.env,
      NODE_OPTIONS: options.join(" ").trim(),
    },
  });
  // A terminal sends SIGINT to the child as well. The child counts two signals within a second as one.
  for (const signal of /** @type {const} */ (["SIGINT", "SIGTERM", "SIGHUP"]))
    process.on(signal, () => child.kill(signal));
  child.on("error", (error) => {
    process.stderr.write(`${process.argv[1]}: ${error.message}\n`);
    process.exit(1);
  });
  child.on("exit", (code, signal) => {
    if (signal === null) process.exit(code ?? 1);
    process.removeAllListeners(signal);
    process.kill(process.pid, signal);
  });
}
