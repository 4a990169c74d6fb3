/**
 * The JSON that the dashboard's server sends to its page. It is not a public API: both sides ship together.
 * Keys are escaped text (server/key-text.ts), `reads` and `writes` are keys per second, and `atMs` is Unix time.
 */

/** The response of each route under `api/`. */
export interface Responses {
  status: Status;
  overview: Overview;
  placement: Placement;
  heat: HeatMap;
  activity: Activity;
  keyspaces: Keyspaces;
  keys: KeyPage;
  value: KeyDetail;
}

export interface ApiError {
  readonly code: string;
  readonly message: string;
}

/** A command line that names its cluster and is quoted for a POSIX shell. */
export interface Command {
  readonly label: string;
  readonly line: string;
}

export interface Page<Row> {
  readonly rows: readonly Row[];
  readonly total: number;
  readonly offset: number;
  readonly limit: number;
}

export interface Health {
  readonly level: "Healthy" | "Standby" | "Degraded" | "Disk full" | "Unavailable" | "Unknown";
  readonly problems: readonly { readonly message: string; readonly command?: Command }[];
}

export interface Status {
  readonly name: string;
  readonly version: string | undefined;
  /** Undefined until PD has responded once. */
  readonly role: "admin" | "user" | undefined;
  readonly health: Health;
  /** Set while PD is unreachable. `ageMs` is the age of its last response, if there was one. */
  readonly outage: (ApiError & { readonly ageMs: number | undefined }) | undefined;
}

export interface Traffic {
  readonly reads: number;
  readonly writes: number;
}

/** A point of a time series. Null means that nothing was measured. */
export interface Sample {
  readonly atMs: number;
  readonly reads: number | null;
  readonly writes: number | null;
}

/** The worst effect of losing one failure domain of a level, such as one zone. */
export interface FailureImpact {
  readonly level: string;
  readonly domains: number;
  readonly worst: string;
  readonly unavailableRegions: number;
  readonly leaders: number;
}

/** The part of a RheaCluster's status that the page shows. Times are RFC 3339. */
export interface OperatorStatus {
  readonly conditions?: readonly Readonly<
    Record<"type" | "status" | "reason" | "message" | "lastTransitionTime", string>
  >[];
  readonly plan?: readonly Readonly<Record<"action" | "reason" | "proof" | "undo", string>>[];
  readonly blocked?: readonly { readonly object: string; readonly reason: string }[];
  readonly backup?: {
    readonly destination?: string;
    readonly earliestRestorableTime?: string;
    readonly latestRestorableTime?: string;
    readonly lastVerifiedTime?: string;
  };
  readonly standby?: { readonly role?: string; readonly epoch?: number; readonly lagSeconds?: number };
}

/** The operator's status, or the reason why there is none. */
export type OperatorReport =
  | { readonly status: OperatorStatus }
  | { readonly status?: undefined; readonly reason: string };

export interface Overview {
  readonly stores: readonly StoreRow[];
  readonly regions: Readonly<Record<"total" | "underReplicated" | "noQuorum" | "keyspaces" | "bytes" | "keys", number>>;
  readonly members: readonly { name: string; address: string; role: "leader" | "follower" | "unreachable" }[];
  readonly throughput: readonly Sample[];
  /** The 99th percentile in milliseconds. */
  readonly latency: readonly Sample[];
  readonly metricsError: string | undefined;
  readonly impacts: readonly FailureImpact[];
  readonly operator: OperatorReport;
}

export interface StoreRow extends Traffic {
  readonly storeId: number;
  readonly name: string;
  readonly address: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly state: string;
  readonly isLive: boolean;
  readonly problems: readonly string[];
  readonly replicas: number;
  readonly leaders: number;
  readonly usedBytes: number;
  readonly freeBytes: number;
}

export type RegionState = "healthy" | "under-replicated" | "disk full" | "no quorum" | "unknown";

export interface Replica {
  readonly storeId: number;
  readonly isVoter: boolean;
  readonly isDown: boolean;
  /** It lags far behind the leader. */
  readonly isPending: boolean;
}

export interface RangeLabel {
  readonly start: string;
  readonly end: string;
  readonly keyspace: string | undefined;
}

export interface RegionRow extends Traffic, RangeLabel {
  readonly regionId: number;
  readonly leaderStoreId: number | null;
  readonly replicas: readonly Replica[];
  readonly health: RegionState;
  readonly bytes: number;
  /** The kind of PD's running operation on the region. */
  readonly operation: string | undefined;
}

export interface Placement {
  readonly stores: readonly StoreRow[];
  readonly regions: Page<RegionRow>;
  readonly regionsAgeMs: number;
  /** For the selected store or region. */
  readonly commands: readonly Command[];
}

export interface HeatMap {
  /** The time of each column, oldest first. Null marks a period without samples. */
  readonly times: readonly (number | null)[];
  readonly rows: readonly (RangeLabel & { readonly regions: number; readonly values: readonly number[] })[];
}

export interface OperationRow {
  readonly operationId: number;
  readonly regionId: number;
  readonly kind: string;
  readonly origin: string;
  readonly state: string;
  readonly step: string;
  readonly reason: string;
  /** The time since the operation started or, for a finished one, since it ended. */
  readonly ageMs: number;
  readonly cancel: Command | undefined;
}

export interface Activity {
  readonly operations: readonly OperationRow[];
  readonly blocked: readonly { readonly object: string; readonly reason: string }[];
  readonly operator: OperatorReport;
}

/** A tenant's use of all stores together. */
export interface TenantUsage {
  cpuCores: number;
  memoryBytes: number;
  /** The longest queueing delay on any store. */
  queueDelayMs: number;
  rejectedPerSecond: number;
}

export interface KeyspaceRow extends Traffic {
  readonly name: string;
  readonly regionId: number;
  readonly state: string;
  readonly usage: TenantUsage | undefined;
  readonly indexBytes: number;
  /** Undefined until the keyspace's leader responds. */
  readonly detail: { keys: number; bytes: number; quotaBytes: number; weight: number; owner: string } | undefined;
  readonly command: Command | undefined;
}

export interface Keyspaces extends Page<KeyspaceRow> {
  readonly metricsError: string | undefined;
  readonly create: Command;
}

export interface KeyPage {
  /**
   * `owners` has the key's RheaData, or else the users with a write grant for it. Only administrators can see grants.
   */
  readonly rows: readonly { key: string; ttlMs: number | undefined; owners: readonly string[] }[];
  /** The first key of the next page. */
  readonly next: string | undefined;
  readonly put: Command;
}

export interface KeyDetail {
  /** Undefined if the key is absent. `base64` may hold only the beginning of the value. */
  readonly value: { readonly base64: string; readonly bytes: number } | undefined;
  /** The holder of the lock that has the key's name. */
  readonly lock: { readonly context: string; readonly fencingToken: number } | undefined;
  readonly commands: readonly Command[];
}

export interface Change {
  readonly atMs: number;
  readonly kind: "put" | "delete" | "expire";
  readonly key: string;
  readonly preview: string;
}

/** A server-sent event of `api/watch`: the latest changes, newest first, and the count of all since the watch began. */
export interface WatchUpdate {
  readonly changes: readonly Change[];
  readonly total: number;
  readonly error?: string;
}
