/** Which keyspaces had a name over time, and their last users and revisions. */
import { RheaError, type RowChange, type KeyRange } from "@rhea/common";
import { ROW, leastRevisionOf, readKeyspaceRows, type KeyspaceContents } from "@rhea/etcd/files";
import { KeyspaceRecord, KeyspaceState, keyspaceAt, keyspaceRange } from "@rhea/proto";
import { KeyValue } from "@rhea/proto/etcd";
import type { RestorePoint } from "../repository/restore-point.js";
import { NAMESPACE } from "../restore/materialize.js";
import { describeLastPoint, readPeriods } from "./periods.js";
import type { Comparable, HistoryDependencies, Period, TimeWindow } from "./periods.js";
import { applyTo, type Tracker } from "./replay.js";

/** A keyspace with one id, at the last point at which it served. */
export interface Incarnation extends Pick<KeyspaceContents, "id" | "originId" | "auth" | "settings" | "revision"> {
  readonly timeMs: number;
}

export interface KeyspaceSummary extends Comparable {
  readonly record: KeyspaceRecord;
  readonly revision: number;
  /** The record, users and roles, in key order and without the keyspace's prefix. */
  readonly rows: readonly { readonly key: string; readonly value: Buffer }[];
}

const NO_RECORD = KeyspaceRecord.decode(new Uint8Array());
const ABSENT: KeyspaceSummary = { identity: "", record: NO_RECORD, revision: 0, rows: [] };
const KEPT_ROWS: readonly string[] = [ROW.record, ROW.role, ROW.user];
const SHOWN_NAMES = 20;

/**
 * Follows one keyspace name through consecutive restore points: `apply` gets a point's row changes, and `observe` ends
 * the point. Versions are not kept, so the revision carries over from the previous point while the keyspace's id is the
 * same.
 */
export class KeyspaceTracker implements Tracker<KeyspaceSummary> {
  readonly key: string;
  readonly #name: string;
  readonly #prefix: string;
  readonly #rows = new Map<string, Buffer>();
  /** Among the current point's changes. Version rows sort by revision. */
  #newestVersion: { readonly key: string; readonly value: Buffer } | undefined;
  #hasChanged = false;
  #last = ABSENT;

  constructor(name: string) {
    this.#name = name;
    this.key = keyspaceRange(name).start;
    this.#prefix = NAMESPACE.keyspaces + this.key;
  }

  canBeIn({ start, end }: KeyRange): boolean {
    return keyspaceAt(start, end) === this.#name;
  }

  /** One of `ROW`, or empty for a row that is not this keyspace's. */
  kindOf(key: string): string {
    return key.startsWith(this.#prefix) ? key.charAt(this.#prefix.length) : "";
  }

  apply(change: RowChange): void {
    if (change.kind === "deleteRange" || KEPT_ROWS.includes(this.kindOf(change.key))) {
      applyTo(this.#rows, change, ({ value }) => Buffer.from(value));
      this.#hasChanged = true;
    } else if (change.kind === "put" && this.kindOf(change.key) === ROW.version) {
      if (change.key > (this.#newestVersion?.key ?? "")) this.#newestVersion = change;
    }
  }

  observe(): KeyspaceSummary {
    const last = this.#last;
    const summary = this.#hasChanged ? this.#summarize() : last;
    const revision = Math.max(
      summary.record.id === last.record.id ? last.revision : 0,
      summary.revision,
      this.#newestVersion === undefined ? 0 : KeyValue.decode(this.#newestVersion.value).modRevision,
    );
    [this.#hasChanged, this.#newestVersion] = [false, undefined];
    return (this.#last = revision === summary.revision ? summary : { ...summary, revision });
  }

  #summarize(): KeyspaceSummary {
    const stored = this.#rows.get(this.#prefix + ROW.record);
    const record = stored && KeyspaceRecord.decode(stored);
    if (record === undefined || record.state === KeyspaceState.KEYSPACE_DELETING) return ABSENT;
    const rows = Array.from(this.#rows, ([key, value]) => ({ key: key.slice(this.#prefix.length), value }));
    return {
      identity: [record.id, record.state, record.isAuthEnabled].join(),
      record,
      revision: Math.max(1, leastRevisionOf(record)),
      rows: rows.sort((a, b) => (a.key < b.key ? -1 : 1)),
    };
  }
}

export const isServing = ({ record }: KeyspaceSummary): boolean => record.state === KeyspaceState.KEYSPACE_SERVING;

/** False for a keyspace that nobody has touched, such as a `default` that a health check created. */
const isUsed = ({ record, revision, rows }: KeyspaceSummary): boolean =>
  revision > 1 || rows.length > 1 || (record.settings?.clientCas?.certificates.length ?? 0) > 0;

/** A period ends when the keyspace is created, deleted or restored, or its authentication is switched. */
export async function keyspaceHistory(
  dependencies: HistoryDependencies,
  window: TimeWindow,
  name: string,
): Promise<Period<KeyspaceSummary>[]> {
  return (await readPeriods(dependencies, window, () => [new KeyspaceTracker(name)])).flat();
}

/**
 * For each name, the keyspaces that served from `lookbackMs` before `point` to `untilMs`, oldest first. Skips those
 * that were never used, except at `point` itself.
 */
export async function incarnationsSince(
  dependencies: HistoryDependencies,
  { clusterId, timeMs }: RestorePoint,
  names: readonly string[],
  { lookbackMs, untilMs }: { readonly lookbackMs: number; readonly untilMs: number },
): Promise<Map<string, Incarnation[]>> {
  const newTrackers = () => names.map((name) => new KeyspaceTracker(name));
  const histories = await readPeriods(dependencies, { clusterId, sinceMs: timeMs - lookbackMs, untilMs }, newTrackers);
  const byName = new Map<string, Incarnation[]>();
  for (const [index, name] of names.entries()) {
    const byId = new Map<number, Incarnation>();
    for (const { state, fromMs, toMs } of histories[index] ?? []) {
      const hasPoint = fromMs <= timeMs && timeMs <= toMs;
      if (!isServing(state) || !(isUsed(state) || hasPoint || byId.has(state.record.id))) continue;
      const contents = await readKeyspaceRows(() => state.rows);
      if (contents !== undefined) byId.set(contents.id, { ...contents, revision: state.revision, timeMs: toMs });
    }
    byName.set(name, [...byId.values()]);
  }
  return byName;
}

/** The NOT_FOUND error for a keyspace that does not serve at `point`. It names the last point at which it did. */
export async function missingKeyspace(
  dependencies: Omit<HistoryDependencies, "onDamage">,
  point: RestorePoint,
  name: string,
): Promise<RheaError> {
  const { text, ...details } = await describeLastPoint(dependencies, point, () => new KeyspaceTracker(name), isServing);
  const others = point.ranges.flatMap(({ start, end }) => keyspaceAt(start, end) ?? []).filter((each) => each !== name);
  const listed = others.length === 0 ? "" : `; this one has ${others.slice(0, SHOWN_NAMES).join(", ")}`;
  return new RheaError("NOT_FOUND", `restore point ${point.id} has no keyspace ${name}: ${text}${listed}`, { details });
}
