// Decides which Node goes into the image.
import { spawnSync } from "node:child_process";
import { nodeRefusal } from "../scripts/node-version.mjs";
import { pinnedNode } from "./pinned-node.mjs";

/** What to do about a Node that an image should not contain. */
export const NAME_A_NODE = "name an official build of a supported Node with --node PATH";

/** @type {Readonly<Record<number, string>>} by major version, from Node's release schedule */
const END_OF_LIFE = { 26: "2029-04-30" };
const DESCRIBE = "JSON.stringify({ path: process.execPath, version: process.versions.node, config: process.config })";

/**
 * Takes the Node that the user named, else the pinned one, else the one that runs this script.
 *
 * @param {string | undefined} named
 * @param {{ warn: (message: string) => void, env?: NodeJS.ProcessEnv, now?: Date }} options `warn`: told of a fallback,
 *   and of a version past its end of life
 * @returns {{ path: string, version: string }} `path`: the real executable, even if `named` is a version manager's shim
 * @throws {Error} if that Node does not run, is too old, or loads builtins from disk
 */
export function chooseNode(named, { warn, env = process.env, now = new Date() }) {
  const wanted = named === undefined ? pinnedNode(env) : { path: named };
  const isFallback = "problem" in wanted;
  if (isFallback) warn(wanted.problem);
  const { path, version } = inspect(isFallback ? process.execPath : wanted.path, env);
  const end = END_OF_LIFE[parseInt(version)];
  const hasEnded = end !== undefined && end < now.toISOString().slice(0, 10);
  if (isFallback || hasEnded) {
    const support = hasEnded
      ? `has had no security fixes since its end of life on ${end}`
      : `is supported until ${end ?? "a date unknown to this script"}`;
    warn(`using Node ${version} (${path}), which ${support}. To use another, ${NAME_A_NODE}`);
  }
  return { path, version };
}

/**
 * @param {string} program
 * @param {NodeJS.ProcessEnv} env
 * @returns {{ path: string, version: string }}
 */
function inspect(program, env) {
  const { stdout, stderr, error } = spawnSync(program, ["--print", DESCRIBE], {
    env: { ...env, NODE_OPTIONS: "" },
    encoding: "utf8",
    timeout: 60_000,
  });
  if (error || !stdout.startsWith('{"path"')) {
    const cause = error?.message ?? (stderr.trim().split("\n")[0] || "it printed no version");
    throw new Error(`${program} does not run as Node (${cause}): ${NAME_A_NODE}`);
  }
  const builtin = /NODE_SHARED_BUILTIN_\w+_PATH=([^"]+)/.exec(stdout)?.[1];
  if (builtin !== undefined)
    throw new Error(`${program} loads builtins from disk (${builtin}), so it would abort in a pod: ${NAME_A_NODE}`);
  const { path, version } = JSON.parse(stdout);
  if (nodeRefusal(version) !== undefined)
    throw new Error(`${program} is Node ${version}, which is too old for Rhea: ${NAME_A_NODE}`);
  return { path, version };
}
