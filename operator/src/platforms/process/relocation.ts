/**
 * Detects at startup that a local data directory was moved or copied. A copy must never run under the original's
 * cluster id.
 */
import { existsSync, readFileSync, realpathSync } from "node:fs";
import { dirname, join } from "node:path";
import { RheaError, randomClusterId, type Rng } from "@rhea/common";
import { parse } from "yaml";
import { startCommand } from "./command-names.js";
import { layoutOf, type Layout } from "./layout.js";
import { identityOfFile } from "./process-identity.js";
import { SHARED_CLUSTER_ID, readState, type OperatorState } from "./state-file.js";

/** The user's `--moved` or `--copied`. */
export type Relocation = "moved" | "copied";

/**
 * Returns the state with the directory's current path (`place`), and for a copy with a new cluster id.
 *
 * @param relocation required if the path has changed
 * @throws {RheaError} OPERATION_REFUSED if it is missing then, or is `moved` while the original still exists
 */
export function resolveRelocation(
  layout: Layout,
  state: OperatorState,
  relocation: Relocation | undefined,
  rng: Pick<Rng, "bytes">,
): OperatorState {
  const path = realpathSync(layout.root);
  const before = state.place ?? pathFromConfigs(layout, state);
  const isElsewhere = before !== undefined && !isSameDirectory(before, path);
  const here: OperatorState = { ...state, place: path };
  if (relocation === "copied")
    return isElsewhere || state.clusterId === SHARED_CLUSTER_ID ? asNewCluster(here, rng) : here;
  if (!isElsewhere) return here;
  const isOriginalThere = clusterAt(before) === state.clusterId;
  if (relocation === "moved" && !isOriginalThere) return here;
  throw refusal(layout, path, before, isOriginalThere);
}

function refusal({ commands }: Layout, path: string, before: string, isOriginalThere: boolean): RheaError {
  const copied = `${startCommand(commands, "--data-dir", path, "--copied")} turns it into a separate cluster with the same data and a new id`;
  const moved = startCommand(commands, "--data-dir", path, "--moved");
  const advice = isOriginalThere
    ? `That one is still there, so this is a copy: ${copied}. To resume this one instead, delete that one, then ${moved}`
    : `If it was moved here: ${moved} resumes it. If it is a copy: ${copied}`;
  return new RheaError(
    "OPERATION_REFUSED",
    `the data directory ${path} was ${before} when it was last used. ${advice}`,
  );
}

/** At its next start, each process accepts data with an id in `copyOf` and switches it to the new id. */
function asNewCluster(state: OperatorState, rng: Pick<Rng, "bytes">): OperatorState {
  const { clusterId, copyOf = [] } = state;
  return { ...state, clusterId: randomClusterId(rng), copyOf: [...copyOf, clusterId] };
}

/** Symlinks and mounts give a directory several paths. */
function isSameDirectory(a: string, b: string): boolean {
  return a === b || identityOfFile(a) === identityOfFile(b);
}

function clusterAt(root: string): number | undefined {
  try {
    return readState(layoutOf(root))?.clusterId;
  } catch {
    return undefined; // an unreadable cluster cannot run
  }
}

/** Earlier versions did not record the path, but every config file contains it. */
function pathFromConfigs(layout: Layout, { pds }: OperatorState): string | undefined {
  for (const { name } of pds) {
    const file = layout.configFile(name);
    if (!existsSync(file)) continue;
    const { dataDir } = parse(readFileSync(file, "utf8")) as { readonly dataDir?: unknown };
    if (typeof dataDir === "string" && dataDir.endsWith(join("pd", name))) return dirname(dirname(dataDir));
  }
  return undefined;
}
