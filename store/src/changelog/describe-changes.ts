/** Converts the rows written by one revision into put, delete and expire events for watches. Pure. */
import { ChangeKind } from "@rhea/proto";
import type { KeyChange } from "../format/changes.js";
import { DATA } from "../format/keys.js";
import { expiryGroupOf, expiryOf, revisionOf, valueIn } from "../format/value-envelope.js";

const { CHANGE_PUT, CHANGE_DELETE, CHANGE_EXPIRE } = ChangeKind;

/** A row of the engine that a revision has written; undefined: it is absent. The envelopes have been checked. */
export interface Replacement {
  readonly key: string;
  readonly before: Buffer | "unread" | undefined;
  readonly after: Buffer | undefined;
}

export interface Revision {
  readonly revision: number;
  /** The entry's timestamp on the region's replicated clock, in ms. */
  readonly timestamp: number;
  readonly withPrevious: boolean;
}

/** The changes of values, in the order of their positions. A key that is written several times changes once. */
export function describeChanges(
  rows: readonly Replacement[],
  { revision, timestamp, withPrevious }: Revision,
): KeyChange[] {
  // A revision has two steps. The odd one before it reports expired values that it overwrites, so that a key's expiry
  // and its new value have distinct positions.
  const step = 2 * revision;
  const overwritten: KeyChange[] = [];
  const changes: KeyChange[] = [];
  for (const { key: engineKey, before, after } of rows.length > 1 ? oncePerKey(rows) : rows) {
    if (!engineKey.startsWith(DATA) || (before === undefined && after === undefined)) continue;
    const key = engineKey.slice(DATA.length);
    const hasExpired = typeof before === "object" && expiryOf(before) <= timestamp;
    const previous = before && (before === "unread" || !withPrevious ? "omitted" : valueIn(before));
    if (after === undefined) {
      const change: KeyChange = { step, key, kind: CHANGE_DELETE, value: undefined, previous };
      changes.push(hasExpired ? withGroupOf(before, { ...change, kind: CHANGE_EXPIRE }) : change);
      continue;
    }
    if (typeof before === "object" && revisionOf(before) === revisionOf(after)) {
      // A renewal is no change, but a cache must learn that the value no longer expires with its group.
      if (expiryGroupOf(before) !== "")
        changes.push({ step, key, kind: CHANGE_PUT, value: valueIn(after), previous, keptRevision: revisionOf(after) });
      continue;
    }
    if (hasExpired)
      overwritten.push(withGroupOf(before, { step: step - 1, key, kind: CHANGE_EXPIRE, value: undefined, previous }));
    changes.push(
      withGroupOf(after, {
        step,
        key,
        kind: CHANGE_PUT,
        value: valueIn(after),
        previous: hasExpired ? undefined : previous,
      }),
    );
  }
  return overwritten.length === 0 ? changes : [...overwritten, ...changes];
}

function withGroupOf(envelope: Buffer, change: KeyChange): KeyChange {
  const expiryGroup = expiryGroupOf(envelope);
  return expiryGroup === "" ? change : { ...change, expiryGroup };
}

function oncePerKey(rows: readonly Replacement[]): Replacement[] {
  const byKey = new Map<string, Replacement>();
  for (const row of rows) {
    const first = byKey.get(row.key);
    byKey.set(row.key, first === undefined ? row : { ...first, after: row.after });
  }
  return [...byKey.values()].sort((a, b) => (a.key < b.key ? -1 : 1));
}
