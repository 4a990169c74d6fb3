/**
 * Latency and errors of etcd calls, for metrics. The series are fixed, and exist from the start so that `rate` sees the
 * first event.
 *
 * The chart's alerts (prometheusrule.yaml) select by these operation and error labels.
 */
import { Durations } from "@rhea/common";

const PREFIX = "/etcdserverpb.";
const WATCH_PATH = `${PREFIX}Watch/Watch`;

const OPERATIONS = [
  ["KV/Range", "read", "etcd_range"],
  ["KV/Put", "write", "etcd_put"],
  ["KV/DeleteRange", "write", "etcd_delete_range"],
  ["KV/Txn", "write", "etcd_txn"],
  ["Lease/LeaseGrant", "write", "etcd_lease_grant"],
  ["Lease/LeaseRevoke", "write", "etcd_lease_revoke"],
  ["Lease/LeaseKeepAlive", "other", "etcd_lease_keep_alive"],
] as const;

/** gRPC's status codes, from 1. */
const ERROR_NAMES = [
  "CANCELLED",
  "UNKNOWN",
  "INVALID_ARGUMENT",
  "DEADLINE_EXCEEDED",
  "NOT_FOUND",
  "ALREADY_EXISTS",
  "PERMISSION_DENIED",
  "RESOURCE_EXHAUSTED",
  "FAILED_PRECONDITION",
  "ABORTED",
  "OUT_OF_RANGE",
  "UNIMPLEMENTED",
  "INTERNAL",
  "UNAVAILABLE",
  "DATA_LOSS",
  "UNAUTHENTICATED",
];

export class CallCounters {
  readonly #byPath = new Map(
    OPERATIONS.map(([method, type, operation]) => [PREFIX + method, { type, operation, times: new Durations() }]),
  );
  readonly #other = { type: "other", operation: "etcd_other", times: new Durations() };
  readonly operations = [...this.#byPath.values(), this.#other];
  readonly errors = new Map<string, number>(ERROR_NAMES.map((name) => [`ETCD_${name}`, 0]));

  /** Ignores watches, which have no latency, and Rhea's own probes and management calls. */
  count(path: string, code: number, durationMs: number): void {
    if (path === WATCH_PATH || !path.startsWith(PREFIX)) return;
    (this.#byPath.get(path) ?? this.#other).times.add(durationMs);
    if (code === 0) return;
    const label = `ETCD_${ERROR_NAMES[code - 1] ?? "UNKNOWN"}`;
    this.errors.set(label, (this.errors.get(label) ?? 0) + 1);
  }
}
