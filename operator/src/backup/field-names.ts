/** Rewrites the advice of `rheactl` for users who edit a manifest: it names flags, and a condition must name fields. */

/** Whose condition shows the message: that of a backup, or of the restore of a cluster or a keyspace. */
export type Subject = "backup" | "cluster" | "keyspace";

const COMMON: Readonly<Record<string, string>> = {
  to: "backup.destination",
  schedule: "backup.schedule",
  retention: "backup.retention",
  "encryption-key-file": "encryptionKeySecret",
  "s3-endpoint": "s3.endpoint",
  "s3-region": "s3.region",
  "s3-proxy": "s3.proxy",
  "s3-addressing-style": "s3.addressingStyle",
  "s3-sse": "s3.serverSideEncryption.algorithm",
  "s3-sse-kms-key-id": "s3.serverSideEncryption.kmsKeyId",
  "full-bases": "backup.fullBases",
  "verify-interval": "backup.verifyInterval",
  "full-verify-interval": "backup.fullVerifyInterval",
};
const RESTORE = {
  ...COMMON,
  at: "restoreFrom.time",
  id: "restoreFrom.id",
  "revision-margin": "restoreFrom.revisionMargin",
  "scratch-dir": "the volume tmp in podTemplate",
};
const FIELDS: Readonly<Record<Subject, typeof COMMON>> = {
  backup: {
    ...COMMON,
    standby: "standby.enabled",
    drill: "standby.drill",
    "revision-margin": "standby.revisionMargin",
    "sequence-margin": "standby.sequenceMargin",
    "source-cluster": "standby.sourceClusterId",
    "failover-from-epoch": "standby.failoverFromEpoch",
    "scratch-dir": "the volume tmp in backup.podTemplate",
  },
  keyspace: { ...RESTORE, keyspace: "restoreFrom.keyspace", as: "metadata.name" },
  cluster: {
    ...RESTORE,
    "source-cluster": "restoreFrom.sourceClusterId",
    "sequence-margin": "restoreFrom.sequenceMargin",
    "supersede-cluster": "backup.supersedeClusterId",
  },
};

/**
 * Quoted text, or a command up to the end of its clause. Users copy these, so they stay as they are. It must have
 * exactly one capture group, so that `split` puts the matches at the odd indexes.
 */
const VERBATIM =
  /("[^"]*"|`[^`]*`|(?<!\w)'[^']*'|\b(?:rheactl|rhea-pd|etcdctl|kubectl|aws|npm) (?:"[^"]*"|(?![;,:.] )[^)])*)/;
const PD_FLAGS = ["await-restore"];
const FLAG = /(?<=^|[ (])--([a-z][-a-z0-9]*)(?:=([-\w]*))?/g;

/**
 * Replaces flags with the fields that set them. A restore's flag that has no field is shown with the command that takes
 * it.
 */
export function nameFields(text: string, subject: Subject): string {
  return text
    .split(VERBATIM)
    .map((part, index) => (index % 2 === 0 ? rewriteProse(part, subject) : part))
    .join("");
}

function rewriteProse(text: string, subject: Subject): string {
  return text
    .replaceAll("--bootstrap=if-exists", "restoreFrom: { ifExists: true }")
    .replace(FLAG, (token, flag: string, value: string | undefined) => {
      const field = FIELDS[subject][flag];
      if (typeof field === "string") return value === undefined ? field : `${field}: ${value}`;
      return subject === "backup" || PD_FLAGS.includes(flag) ? token : `${token} (of rheactl restore)`;
    });
}
