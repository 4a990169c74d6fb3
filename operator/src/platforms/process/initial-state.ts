/**
 * Decides the state with which an operator starts on a data directory, new or used.
 *
 * The state is written once, after all checks, so a refused start leaves the file unchanged. The cluster id and the
 * port base change only while no process runs, because processes keep those that they started with.
 */
import { RheaError, randomClusterId } from "@rhea/common";
import { nodeRng } from "@rhea/common/env-node";
import type { ClusterManifests, RheaCluster } from "../../api/index.js";
import { annotatedClusterId } from "../../specs/index.js";
import type { SourceReader } from "./cluster-source.js";
import { startCommand } from "./command-names.js";
import { refuseLostState } from "./data-dir.js";
import { adoptOrphanedDirectories } from "./orphaned-directories.js";
import { refuseTakenPaths } from "./own-files.js";
import type { Layout } from "./layout.js";
import type { LocalClusterOptions } from "./local-options.js";
import { countProcesses } from "./maintenance.js";
import { resolveRelocation, type Relocation } from "./relocation.js";
import { withPortBase } from "./port-base.js";
import { newState, readState, writeState, type OperatorState } from "./state-file.js";
import { refuseDuplicateCluster } from "./duplicate-cluster.js";

/** Writes and returns the state for running the cluster `first`. The directory must be locked. */
export async function initialState(
  layout: Layout,
  first: RheaCluster,
  options: LocalClusterOptions,
): Promise<OperatorState> {
  const before = readState(layout);
  if (before === undefined) {
    refuseLostState(layout);
    refuseTakenPaths(layout);
  }
  const state =
    before === undefined
      ? resolveRelocation(layout, newState(nameOf(first), first, idFor(first)), undefined, nodeRng)
      : {
          ...(await resume(layout, before, options.place)),
          accepted: first,
          refusedFile: undefined,
          generation: before.generation + (isSame(before.accepted, first) ? 0 : 1),
        };
  const found = adoptOrphanedDirectories(layout, { ...state, namedFile: options.namedFile ?? state.namedFile });
  const initial = applyPortBase(layout, found.state, options.portBase);
  await writeState(layout, initial);
  if (found.names.length > 0)
    options.onEvent?.(`${layout.stateFile} is an older copy: adopting ${found.names.join(", ")} by their directories`);
  return initial;
}

function applyPortBase(layout: Layout, state: OperatorState, portBase: number | undefined): OperatorState {
  if (portBase === undefined) return state;
  if (countProcesses(layout, state) === 0) return withPortBase(state, portBase);
  if (portBase === state.portBase) return state;
  throw new RheaError(
    "OPERATION_REFUSED",
    `the cluster is running on other ports: run ${stopCommand(layout)} before --port-base ${portBase}`,
  );
}

const stopCommand = ({ commands, root }: Layout) => startCommand(commands, "--stop", "--data-dir", root);

/**
 * Resumes an existing cluster, after checking for a moved or copied directory and for another running cluster with its
 * id.
 */
async function resume(
  layout: Layout,
  before: OperatorState,
  relocation: Relocation | undefined,
): Promise<OperatorState> {
  const state = resolveRelocation(layout, before, relocation, nodeRng);
  if (countProcesses(layout, before) === 0) await refuseDuplicateCluster(layout, state);
  else if (state.clusterId !== before.clusterId)
    throw new RheaError("OPERATION_REFUSED", `${layout.root} is in use: run ${stopCommand(layout)} before --copied`);
  return state;
}

/** Reads the source at the start. Throws INVALID_CONFIG if it is invalid or does not fit the data directory. */
export function readInitialManifests(reader: SourceReader, layout: Layout): ClusterManifests {
  const before = readState(layout);
  const reading = reader(before?.accepted);
  if (reading.kind === "refused") throw new RheaError("INVALID_CONFIG", reading.message);
  if (reading.kind === "unchanged")
    throw new RheaError("INTERNAL", "the first reading of a cluster cannot be unchanged");
  const refusal = renameProblem(reading.cluster, before);
  if (refusal !== undefined) throw new RheaError("INVALID_CONFIG", refusal);
  return reading;
}

/** Says why a renamed cluster is refused; undefined if the name is unchanged. */
export function renameProblem(cluster: RheaCluster, before: OperatorState | undefined): string | undefined {
  if (before === undefined || nameOf(cluster) === before.name) return undefined;
  return `metadata.name is ${nameOf(cluster)}, but the data directory belongs to cluster ${before.name}: restore the name, or choose another --data-dir`;
}

const idFor = (cluster: RheaCluster) => annotatedClusterId(cluster) ?? randomClusterId(nodeRng);
const nameOf = (cluster: RheaCluster) => cluster.metadata?.name ?? "";
export const isSame = (a: RheaCluster, b: RheaCluster) => JSON.stringify(a) === JSON.stringify(b);
