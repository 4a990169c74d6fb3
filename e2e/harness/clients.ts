/** Builds and installs the Go and Python clients outside the clone. Tests only. */
import { execFile } from "node:child_process";
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { hasGo } from "./go.js";
import { inClone } from "./page.js";

/** A Python with h11, hatchling, pydantic and pytest, from `.ci/install python-client`. */
export const PYTHON = process.env["CLIENT_PYTHON"] ?? "";

export const hasClientTools = (): boolean => hasGo() && existsSync(PYTHON);

/** Returns the standard output, or rejects with both outputs. */
export async function output(
  [program = "", ...args]: readonly string[],
  cwd: string,
  env: NodeJS.ProcessEnv = {},
): Promise<string> {
  try {
    return (await promisify(execFile)(program, args, { cwd, env: { ...process.env, ...env } })).stdout;
  } catch (error) {
    throw new Error(`${String(error)}${(error as { stdout?: string }).stdout ?? ""}`, { cause: error });
  }
}

/** Has the flags of .ci/install, whose builds have compiled the standard library. It downloads nothing by default. */
export function go(args: readonly string[], cwd: string, env: NodeJS.ProcessEnv = {}): Promise<string> {
  const flags = "-buildvcs=false -gcflags=all=-dwarf=false -ldflags=-s -modcacherw";
  return output(["go", ...args], cwd, { CGO_ENABLED: "0", GOFLAGS: flags, GOPROXY: "off", ...env });
}

/** Builds the wheel and installs it. Returns the environment in which {@link PYTHON} finds it. */
export async function installPythonClient(folder: string): Promise<NodeJS.ProcessEnv> {
  const [wheels, site] = [join(folder, "wheels"), join(folder, "site")];
  await output([PYTHON, "-m", "hatchling", "build", "-t", "wheel", "-d", wheels], inClone("clients/python"));
  const pip = ["-m", "pip", "install", "--no-index", "--no-deps", "--disable-pip-version-check", "--target", site];
  await output([PYTHON, ...pip, ...readdirSync(wheels)], wheels);
  return { PYTHONPATH: site, PYTHONUNBUFFERED: "1" };
}
