/**
 * A pure reference model of etcd's KV service, as far as the simulations use it. All changes of one request share the
 * next revision, and a read or delete sees the earlier steps of its request. A request must not write a key twice.
 *
 * The checker compares results as JSON text, so fields must be created in the same order as in `wire.ts`.
 */

/** A key at one revision. A deletion has only `key` and `modRevision`; the rest is 0 or empty. */
export interface Kv {
  readonly key: string;
  readonly value: string;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly lease: number;
}

export interface Change {
  readonly kv: Kv;
  readonly previous: Kv | undefined;
}

/** From `key` to before `end`; an empty `end`: `key` alone. */
export interface Keys {
  readonly key: string;
  readonly end: string;
}

export type Step =
  | { readonly kind: "put"; readonly key: string; readonly value: string; readonly lease: number }
  | (Keys & { readonly kind: "delete" })
  /** A `revision` of 0 reads the current state, and a `limit` of 0 means no limit. */
  | (Keys & { readonly kind: "range"; readonly revision: number; readonly limit: number });

/** A transaction. One step without a guard is sent as a call of its own kind. */
export interface Request {
  readonly guard?: { readonly key: string; readonly modRevision: number };
  readonly success: readonly Step[];
  readonly failure?: readonly Step[];
  readonly isSerializable?: boolean;
}

export interface Response {
  readonly succeeded: boolean;
  /** For each step: what it has read, replaced or deleted, and how many keys it has met. */
  readonly results: readonly { readonly kvs: readonly Kv[]; readonly count: number }[];
}

export type State = ReadonlyMap<string, Kv>;

/** Every key of the workload must lie in this range. */
export const ALL_KEYS: Keys = { key: "a", end: "z" };

export const covers = ({ key, end }: Keys, one: string): boolean =>
  end === "" ? one === key : key <= one && one < end;

export const stepsOf = ({ success, failure = [] }: Request, succeeded: boolean): readonly Step[] =>
  succeeded ? success : failure;

export const inOrder = (state: State, isWanted: (kv: Kv) => boolean): Kv[] =>
  [...state.values()].filter(isWanted).sort((a, b) => (a.key < b.key ? -1 : 1));

export function deletionOf(previous: Kv, modRevision: number): Change {
  return { kv: { key: previous.key, value: "", createRevision: 0, modRevision, version: 0, lease: 0 }, previous };
}

export function withChanges(state: State, changes: readonly Pick<Change, "kv">[]): State {
  const next = new Map(state);
  for (const { kv } of changes) {
    if (kv.version === 0) next.delete(kv.key);
    else next.set(kv.key, kv);
  }
  return next;
}

/** What a request answers and changes when it comes at `revision`. `states`: by revision. */
export function evaluate(request: Request, states: readonly State[], revision: number) {
  const { guard } = request;
  const changes: Change[] = [];
  const before = states[revision] ?? new Map<string, Kv>();
  const succeeded = guard === undefined || (before.get(guard.key)?.modRevision ?? 0) === guard.modRevision;
  const modRevision = revision + 1;
  const results = stepsOf(request, succeeded).map((step) => {
    if (step.kind === "put") {
      // No request here writes a key twice.
      const { key, value, lease } = step;
      const previous = before.get(key);
      const [createRevision, version] = [previous?.createRevision ?? modRevision, (previous?.version ?? 0) + 1];
      changes.push({ kv: { key, value, createRevision, modRevision, version, lease }, previous });
      return { kvs: previous === undefined ? [] : [previous], count: 1 };
    }
    const past = step.kind === "range" && step.revision > 0 ? states[step.revision] : undefined;
    const kvs = inOrder(past ?? withChanges(before, changes), ({ key }) => covers(step, key));
    if (step.kind === "delete") changes.push(...kvs.map((kv) => deletionOf(kv, modRevision)));
    return { kvs: step.kind === "range" && step.limit > 0 ? kvs.slice(0, step.limit) : kvs, count: kvs.length };
  });
  const response: Response = { succeeded, results };
  return { response, changes };
}
