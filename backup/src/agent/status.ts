/** What the agent reports to programs. Times are in RFC 3339. */

/** The body of the agent's `/status`. */
export interface BackupStatus {
  readonly earliestRestorableTime?: string;
  /** Up to a minute old while the cluster is idle. */
  readonly latestRestorableTime?: string;
  readonly lastBaseTime?: string;
  readonly lastVerifiedTime?: string;
  /**
   * Rounds of this process that found or left all writes archived. It also rises while the cluster is idle. Before it
   * suspends a cluster, the operator waits for this to rise by two. So rounds must not overlap, and each must take a
   * new snapshot.
   */
  readonly completedRounds: number;
  /**
   * Present while archiving or a maintenance task, such as retention, is failing. This and `warning` are served without
   * authentication, so they must not name keys, keyspaces, buckets or roles.
   */
  readonly error?: string;
  /** Present while the destination keeps expired backups, or the clocks disagree. Archiving goes on. */
  readonly warning?: string;
}

/** The output of `rheactl backup run --once -o json`. */
export interface BackupResult {
  /** For `rheactl restore --id`. */
  readonly id: string;
  readonly time: string;
  readonly clusterId: number;
  readonly location: string;
  readonly regions: number;
  readonly rows: number;
  /** Before compression. */
  readonly bytes: number;
  readonly storedBytes: number;
}
