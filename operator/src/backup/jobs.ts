/**
 * Derives from a spec the `rheactl` commands that back up and restore, for pods and local processes alike. Pure. A
 * platform may run a job again after a crash, so every restore has `--skip-if-restored`.
 */
import { isDeepStrictEqual } from "node:util";
import {
  isCrossNamespace,
  keyspaceNameOf,
  reservedNameProblem,
  secretsOf,
  type BackupLocation,
  type BackupSpec,
  type RheaClusterSpec,
  type SecretTexts,
} from "../api/index.js";
import { defined } from "../defined.js";
import type { PdView } from "../plan/index.js";

/**
 * One run of `rheactl`. It follows from the spec alone, so it does not change with the operator's version. Its JSON is
 * hashed into the pod, so a new default or another order of fields replaces running agents and restores.
 */
export interface Job extends Pick<BackupSpec, "resources" | "podTemplate"> {
  readonly kind: "agent" | "once" | "restore";
  readonly location: BackupLocation;
  readonly flags: Readonly<Record<string, string | number | true | undefined>>;
}

const DEFAULT_RETENTION = "7d";
const COMMANDS = {
  agent: ["backup", "run"],
  once: ["backup", "run", "--once"],
  restore: ["restore", "--yes", "--skip-if-restored", "--progress"],
} as const;

/** Archives continuously, or follows the archive while its cluster is a standby. */
export function agentJob(backup: BackupSpec, standby?: RheaClusterSpec["standby"]): Job {
  const { destination, schedule, retention, resources, podTemplate } = backup;
  return {
    kind: "agent",
    location: destination,
    flags: {
      schedule,
      retention: retention ?? DEFAULT_RETENTION,
      ...defined({
        "full-bases": backup.fullBases === true || undefined,
        "verify-interval": backup.verifyInterval,
        "full-verify-interval": backup.fullVerifyInterval,
        standby: standby?.enabled === true || undefined,
        // It only selects whom to join, and a primary's image may not know the flag.
        "source-cluster": standby?.enabled === true ? standby.sourceClusterId : undefined,
        "failover-from-epoch": standby?.failoverFromEpoch,
        drill: standby?.drill === true || undefined,
        ...(standby?.failoverFromEpoch !== undefined && {
          "revision-margin": standby.revisionMargin,
          "sequence-margin": standby.sequenceMargin,
        }),
      }),
    },
    ...defined({ resources, podTemplate }),
  };
}

/** Takes the backup of a RheaBackup. */
export function onDemandJob(backup: BackupSpec): Job {
  return { ...agentJob(backup), kind: "once", flags: {} };
}

/**
 * Whether a new cluster refuses clients until its restore job has ended. A cluster that uses another cluster's PD never
 * does, because the mark is a setting with which its own PD would have to start.
 */
export function startsClosed({ backup, restoreFrom, pd }: RheaClusterSpec): boolean {
  return (restoreFrom ?? backup) !== undefined && pd?.cluster === undefined;
}

/** Whether a new cluster takes its data from backups, by a restore or as a standby. */
export function startsFromBackups({ restoreFrom, standby }: RheaClusterSpec): boolean {
  return restoreFrom !== undefined || standby?.enabled === true;
}

/**
 * Opens a new cluster. Without `restoreFrom`, it only checks that no former cluster has left backups. A fixed source
 * takes two jobs, because a job has one location: the first checks the destination, and marks the restore as begun.
 */
export function clusterRestoreJob(
  { backup, restoreFrom, stores }: RheaClusterSpec,
  view?: Pick<PdView, "hasRestoreBegun">,
): Job | undefined {
  const location = restoreFrom?.source ?? backup?.destination;
  if (location === undefined) return undefined;
  const {
    time,
    id,
    source,
    ifExists,
    resources = backup?.resources,
    podTemplate = backup?.podTemplate,
  } = restoreFrom ?? {};
  const point = { at: time, id, "source-cluster": restoreFrom?.sourceClusterId };
  const pod = defined({ resources, podTemplate });
  if (backup !== undefined && view !== undefined && view.hasRestoreBegun !== true) {
    const check = { bootstrap: "check", "supersede-cluster": backup.supersedeClusterId };
    const job = { kind: "restore", location: backup.destination, ...pod } as const;
    if (!isSameLocation(location, backup.destination)) return { ...job, flags: check };
    if ((time ?? id ?? restoreFrom?.sourceClusterId) !== undefined) return { ...job, flags: { ...check, ...point } };
  }
  const isOptional = ifExists === true && source === undefined;
  const bootstrap = restoreFrom === undefined ? "empty" : isOptional ? "if-exists" : undefined;
  const flags = {
    bootstrap,
    "supersede-cluster": bootstrap && backup?.supersedeClusterId,
    ...point,
    "revision-margin": restoreFrom?.revisionMargin,
    "sequence-margin": restoreFrom?.sequenceMargin,
    // Its writes may outrun an expansion, and it waits only this long for a full disk.
    ...(stores.storage?.maxSize !== undefined && { timeout: "10m" }),
  };
  return { kind: "restore", location, flags, ...pod };
}

function isSameLocation(a: BackupLocation, b: BackupLocation): boolean {
  return a.s3?.url === b.s3?.url && a.s3?.endpoint === b.s3?.endpoint && isDeepStrictEqual(a.directory, b.directory);
}

/**
 * Returns the job, or why it is refused. The job runs as the cluster's administrator, so an object in another namespace
 * chooses only the point.
 *
 * @param owner marks the restored keyspace, so that a repeated job changes nothing
 */
export function keyspaceRestoreJob(
  object: Parameters<typeof keyspaceNameOf>[0],
  { backup }: Pick<RheaClusterSpec, "backup">,
  owner: string,
): Job | string {
  const { keyspace, time, id, revisionMargin } = object.spec.restoreFrom ?? {};
  if (isCrossNamespace(object) && keyspace !== undefined)
    return "restoreFrom.keyspace is allowed only in the cluster's namespace: remove it to restore this keyspace from the cluster's backups";
  const reserved = reservedNameProblem({ metadata: { name: keyspace }, spec: object.spec });
  if (reserved !== undefined) return `restoreFrom.keyspace: ${reserved}`;
  const location = backup?.destination;
  if (location === undefined) return `RheaCluster ${object.spec.clusterName} has no spec.backup`;
  const name = keyspaceNameOf(object);
  const flags = { keyspace: keyspace ?? name, as: name, owner, at: time, id, "revision-margin": revisionMargin };
  return {
    kind: "restore",
    location,
    flags,
    ...defined({ resources: backup?.resources, podTemplate: backup?.podTemplate }),
  };
}

/** The paths and addresses that a platform gives a job. */
interface JobPaths {
  /** Resolves `directory.path`. */
  readonly directory: (path: string) => string;
  readonly keyFile: string;
  readonly resultFile: string;
  readonly statusAddress: string;
}

/** Every value is joined to its flag, so none can be taken for another flag. */
export function argumentsOf({ kind, location, flags }: Job, paths: JobPaths): readonly string[] {
  const { s3, directory, encryptionKeySecret } = location;
  const encryption = kind === "agent" || kind === "once" ? s3?.serverSideEncryption : undefined;
  const all: Job["flags"] = {
    [kind === "restore" ? "from" : "to"]: s3?.url ?? paths.directory(directory?.path ?? ""),
    "s3-endpoint": s3?.endpoint,
    "s3-region": s3?.region,
    "s3-addressing-style": s3?.addressingStyle?.toLowerCase(),
    "s3-proxy": s3?.proxy,
    "s3-sse": encryption?.algorithm,
    "s3-sse-kms-key-id": encryption?.kmsKeyId,
    "encryption-key-file": encryptionKeySecret === undefined ? undefined : paths.keyFile,
    ...flags,
    ...(kind === "agent" ? { "status-listen": paths.statusAddress } : { "result-file": paths.resultFile }),
  };
  return [
    ...COMMANDS[kind],
    ...Object.entries(all).flatMap(([flag, value]) =>
      value === undefined ? [] : [value === true ? `--${flag}` : `--${flag}=${value}`],
    ),
  ];
}

/** Names the first Secret or entry that a location needs and `secrets` lacks. */
export function secretProblem(location: BackupLocation, secrets: SecretTexts): string | undefined {
  for (const { name, keys } of secretsOf(location)) {
    const entries = secrets.get(name);
    if (entries === undefined) return `Secret ${name} does not exist`;
    const missing = keys.find((key) => (entries[key] ?? "") === "");
    if (missing !== undefined) return `Secret ${name} has no entry named ${missing}`;
  }
  return undefined;
}
