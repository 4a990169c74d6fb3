/** Reads and writes state.json, in which the local operator records its members, their ports and the spec. */
import { mkdirSync, readFileSync } from "node:fs";
import { basename } from "node:path";
import { RheaError, replaceFile } from "@rhea/common";
import { nodeDisk } from "@rhea/common/env-node";
import type { DataRef } from "@rhea/resources/data";
import type { RheaBackupStatus, RheaCluster } from "../../api/index.js";
import type { Layout } from "./layout.js";
import type { ProcessIdentity } from "./process-identity.js";

/** The version of the state file's format. Format 1 had a single PD member, under the key `pd`. */
const FORMAT = 2;
/** The id that all clusters had before ids were random. */
export const SHARED_CLUSTER_ID = 1;

/** What is kept of a process across runs of the operator. */
export interface ProcessEntry {
  readonly name: string;
  readonly ordinal: number;
  readonly port: number;
  readonly statusPort: number;
  /** Where a store serves etcd's API; absent or 0: it was last started without. */
  readonly etcdPort?: number;
  /** Whether it has ever served: from then on an empty directory is a lost disk. */
  readonly initialised: boolean;
  /** The process that was started last, gone or not. */
  readonly process?: ProcessIdentity & {
    readonly startedAt: number;
    /** The build id of the program it runs; absent if an earlier version started it. */
    readonly buildId?: string | undefined;
  };
  /** The settings it was started with that a user can change. */
  readonly settings?: Readonly<Record<string, string>>;
}

export interface PdEntry extends ProcessEntry {
  /** Its process was started to join others. */
  readonly joins?: boolean;
}

export interface StoreEntry extends ProcessEntry {
  readonly drainedByOperator: boolean;
}

export interface DataEntry extends DataRef {
  /** Absent for the native store. */
  readonly keyspace?: string | undefined;
}

/** The local operator's durable state, in state.json. Everything else is observed from PD and the processes. */
export interface OperatorState {
  readonly format: number;
  readonly clusterId: number;
  /** Ids of the clusters that this directory was copied from. Its data may still carry one of them. */
  readonly copyOf?: readonly number[];
  /** The directory's real path when it was last used. Earlier versions omit it. */
  readonly place?: string;
  readonly name: string;
  /** Counts the cluster files that were accepted. */
  readonly generation: number;
  /** The cluster as it was accepted last: what the transition rules compare with. */
  readonly accepted: RheaCluster;
  /** The cluster file that a user named last; absent: none ever was. */
  readonly namedFile?: string | undefined;
  /** Why the current cluster file was rejected, if it was. For `--status`. */
  readonly refusedFile?: string | undefined;
  /** The names of the RheaKeyspaces in the cluster file that was accepted last. */
  readonly keyspaces?: readonly string[];
  /** The RheaData documents that may own keys. */
  readonly data?: readonly DataEntry[];
  /** The RheaBackups that have ended. None of these names runs again. */
  readonly backups?: readonly (RheaBackupStatus & { readonly name: string })[];
  /** The port base that was given last; absent: the default ports. */
  readonly portBase?: number;
  /** Ordinals are never used again, so this only rises. */
  readonly nextOrdinal: number;
  /** The same for PD members. */
  readonly nextPdOrdinal: number;
  readonly pds: readonly PdEntry[];
  readonly stores: readonly StoreEntry[];
  /** Absent if no HTTP gateway was ever started. */
  readonly gateway?: ProcessEntry;
}

/** Makes the state of a data directory that has none yet. */
export function newState(name: string, accepted: RheaCluster, clusterId: number): OperatorState {
  return {
    format: FORMAT,
    clusterId,
    name,
    generation: 1,
    accepted,
    nextOrdinal: 0,
    nextPdOrdinal: 0,
    pds: [],
    stores: [],
  };
}

/**
 * Reads the state; undefined in a new directory.
 *
 * @throws {RheaError} CORRUPTION if it is malformed, VERSION_UNSUPPORTED if a later version wrote it
 */
export function readState(layout: Layout): OperatorState | undefined {
  let text: string;
  try {
    text = readFileSync(layout.stateFile, "utf8");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw error;
  }
  const state = withMembers(parse(text, layout));
  if (state.format === FORMAT) {
    if (isComplete(state)) return state;
    throw corrupt(layout, "is not a cluster's state");
  }
  throw new RheaError(
    "VERSION_UNSUPPORTED",
    `${layout.stateFile} has format ${state.format}, this version reads ${FORMAT}: use the version that wrote it`,
  );
}

/** What a state file holds, before it is checked. */
type Unchecked = Partial<OperatorState> & { readonly format: number; readonly pd?: Omit<PdEntry, "ordinal"> };

function parse(text: string, layout: Layout): Unchecked {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (cause) {
    throw corrupt(layout, "is not JSON", cause);
  }
  if (typeof value === "object" && value !== null && "format" in value && typeof value.format === "number") {
    return value as Unchecked;
  }
  throw corrupt(layout, "has no format number");
}

/** Upgrades a state of format 1 to the current format. */
function withMembers(state: Unchecked): Unchecked {
  if (state.format !== 1) return state;
  const { pd, ...rest } = state;
  return { ...rest, format: FORMAT, nextPdOrdinal: 1, pds: pd === undefined ? [] : [{ ...pd, ordinal: 0 }] };
}

/** Checks the required fields. They have no defaults, because a guess could start a store on an empty directory. */
function isComplete(state: Partial<OperatorState>): state is OperatorState {
  const { name, clusterId, generation, accepted, nextOrdinal, nextPdOrdinal, pds, stores } = state;
  return (
    typeof name === "string" &&
    name !== "" &&
    [clusterId, generation, nextOrdinal, nextPdOrdinal].every(Number.isSafeInteger) &&
    typeof accepted === "object" &&
    (accepted as unknown) !== null &&
    [pds, stores].every((entries) => Array.isArray(entries) && entries.every(isEntry))
  );
}

function isEntry(entry: Partial<PdEntry> | null): boolean {
  return (
    typeof entry?.name === "string" && Number.isSafeInteger(entry.ordinal) && typeof entry.initialised === "boolean"
  );
}

function corrupt({ stateFile: file }: Layout, what: string, cause?: unknown): RheaError {
  const advice =
    "restore it; to start over, save the data with rheactl offline data export, and choose another --data-dir";
  return new RheaError("CORRUPTION", `${file} ${what}: ${advice}`, { details: { file }, cause });
}

/**
 * Replaces the file atomically and durably, so a crash leaves the old state or the new one. The caller must hold the
 * data directory's lock, and calls must not overlap.
 */
export async function writeState(layout: Layout, state: OperatorState): Promise<void> {
  mkdirSync(layout.operatorDir, { recursive: true });
  await replaceFile(
    nodeDisk,
    layout.operatorDir,
    basename(layout.stateFile),
    Buffer.from(JSON.stringify(state, undefined, 2)),
  );
}
