/**
 * Checks watch events against the history of writes. Pure. Times are virtual, and no value is written to a key twice.
 *
 * A put event is therefore matched to its write by its value, or for a merge by the part after the last comma. For each
 * key, a watcher must see every change once, in an order that respects real time. Replaying its events must give the
 * final value, and all watchers must agree on order and revisions.
 */

/** What one call did, or may have done, to one key. */
export interface Write {
  readonly kind: "put" | "merge" | "delete";
  /** Empty for a delete. */
  readonly value: string;
  readonly hasTtl: boolean;
  /** For a put: without a TTL of its own, it keeps the key's, as a merge does. */
  readonly isUpdate?: boolean | undefined;
  readonly beganMs: number;
  /** Infinity unless it is `applied`: a call that has given up may take effect at any later time. */
  endedMs: number;
  outcome: "applied" | "refused" | "unknown";
  /** The value that it must have found, by its condition or its answer; null: none. */
  found?: string | null | undefined;
  /** The same for all keys of an atomic call. */
  readonly atomicGroup?: object | undefined;
}

export interface SeenEvent {
  readonly kind: "put" | "delete" | "expire";
  readonly value: string | undefined;
  readonly previous: string | undefined;
  readonly revision: number;
  readonly atMs: number;
}

/** Events between which none may be missing: a watch and those that resume it, up to a COMPACTED. */
export interface Segment {
  /** Writes that had ended by then are not in it. */
  readonly notBeforeMs: number;
  /** Writes that began after this must appear in it. */
  readonly sinceMs: number;
  readonly events: Map<string, SeenEvent[]>;
}

export interface Observation {
  readonly name: string;
  readonly covers: (key: string) => boolean;
  readonly withPrevious: boolean;
  /** The last one has caught up with all writes. */
  readonly segments: readonly Segment[];
}

/** One key in one segment. */
interface KeyHistory {
  readonly writes: readonly Write[];
  readonly segment: Segment;
  readonly events: readonly SeenEvent[];
  /** The write of each event that is a put. */
  readonly causes: readonly (Write | undefined)[];
  readonly withPrevious: boolean;
  /** What the key holds in the end; undefined if the segment was cut before. */
  readonly final: string | null | undefined;
}

const short = (value: string | null | undefined): string => value?.replace(/\.+/g, "") ?? "nothing";
const show = ({ kind, value, revision }: SeenEvent): string =>
  `${kind}${value === undefined ? "" : ` ${short(value)}`} @${revision}`;
const showWrite = ({ kind, value, beganMs, endedMs }: Write): string =>
  `the ${kind}${value === "" ? "" : ` of ${short(value)}`} (${beganMs.toFixed(1)} to ${endedMs.toFixed(1)} ms)`;

/** Describes what is wrong, if anything. `final`: a scan after all writes and expiries. */
export function checkWatches(
  writesByKey: ReadonlyMap<string, readonly Write[]>,
  observations: readonly Observation[],
  final: ReadonlyMap<string, string>,
): string | undefined {
  const agreement = new Agreement();
  for (const { name, covers, withPrevious, segments } of observations) {
    for (const key of segments.flatMap(({ events }) => [...events.keys()]))
      if (!covers(key) || !writesByKey.has(key)) return `${name} has an event of ${key}, which is not for it`;
    for (const [key, writes] of writesByKey) {
      if (!covers(key)) continue;
      const all = segments.flatMap(({ events }) => events.get(key) ?? []);
      let problem = findDuplicate(all);
      for (const segment of segments) {
        const events = segment.events.get(key) ?? [];
        const causes = events.map(({ value }) => {
          const own = value?.slice(value.lastIndexOf(",") + 1);
          return writes.find((write) => write.value === own);
        });
        const end = segment === segments.at(-1) ? (final.get(key) ?? null) : undefined;
        const history = { writes, segment, events, causes, withPrevious, final: end };
        problem ??= findOrderViolation(history) ?? findMissingEvent(history) ?? findReplayMismatch(history);
        problem ??= agreement.add(key, history);
      }
      if (problem !== undefined) return `${name}, key ${key}: ${problem}\n${all.map(show).join("\n")}`;
    }
  }
  return undefined;
}

function findDuplicate(events: readonly SeenEvent[]): string | undefined {
  const seen = new Set<string>();
  for (const [at, event] of events.entries()) {
    if (event.revision < (events[at - 1]?.revision ?? 0)) return `the revision falls at ${show(event)}`;
    const name = event.value ?? show(event);
    if (seen.has(name)) return `${show(event)} comes twice`;
    seen.add(name);
  }
  return undefined;
}

/** Each event needs a write of its own, and a moment within that write, in the order of the events. */
function findOrderViolation({ writes, segment, events, causes }: KeyHistory): string | undefined {
  const latestMs = events.map(({ atMs }, at) => Math.min(atMs, causes[at]?.endedMs ?? Infinity));
  for (let at = events.length - 2; at >= 0; at--) latestMs[at] = Math.min(...latestMs.slice(at, at + 2));
  // Match each event to the fitting delete that ends first, which leaves the most choices for later events.
  const deletes = writes.filter(({ kind, outcome }) => kind === "delete" && outcome !== "refused");
  deletes.sort((a, b) => Math.sign(a.endedMs - b.endedMs) || 0);
  let earliestMs = segment.notBeforeMs;
  for (const [at, event] of events.entries()) {
    const fits = ({ beganMs, endedMs }: Write): boolean => endedMs >= earliestMs && beganMs <= (latestMs[at] ?? 0);
    const cause = causes[at];
    if (event.kind === "delete") {
      const index = deletes.findIndex(fits);
      if (index < 0) return `nobody deleted it at the time of ${show(event)}`;
      deletes.splice(index, 1);
    } else if (event.kind === "put") {
      if (cause === undefined || cause.outcome === "refused") return `${show(event)} was never written`;
      if (!fits(cause)) return `${showWrite(cause)} is out of order`;
      earliestMs = Math.max(earliestMs, cause.beganMs);
    }
  }
  return undefined;
}

function findMissingEvent({ writes, segment, events, causes, final }: KeyHistory): string | undefined {
  const seen = causes.filter((cause) => cause !== undefined);
  const fromMs = Math.min(segment.sinceMs, ...seen.map(({ endedMs }) => endedMs));
  const toMs = final === undefined ? Math.max(...seen.map(({ beganMs }) => beganMs)) : Infinity;
  for (const write of writes) {
    if (write.outcome !== "applied" || write.beganMs <= fromMs || write.endedMs >= toMs) continue;
    if (write.kind !== "delete") {
      if (!seen.includes(write)) return `${showWrite(write)} is missing`;
      continue;
    }
    // A delete may find nothing, but then something else has removed what was there.
    const before = causes.findLastIndex((cause) => cause !== undefined && cause.endedMs < write.beganMs);
    const after = causes.findIndex((cause) => cause !== undefined && cause.beganMs > write.endedMs);
    const between = events.slice(before + 1, after < 0 ? undefined : after);
    if (before >= 0 && between.every(({ kind }) => kind === "put")) return `${showWrite(write)} is missing`;
  }
  return undefined;
}

/** Replays the events. */
function findReplayMismatch({ writes, segment, events, causes, withPrevious, final }: KeyHistory): string | undefined {
  // Undefined: not known.
  let held = writes.every(({ beganMs }) => beganMs > segment.sinceMs) ? null : (undefined as KeyHistory["final"]);
  let hasTtl: boolean | undefined;
  for (const [at, event] of events.entries()) {
    const { kind, value, previous = null } = event;
    const cause = causes[at];
    if (!withPrevious && previous !== null) return `${show(event)} has a previous value that nobody asked for`;
    if (withPrevious && held === undefined) held = previous;
    if (withPrevious && held !== previous) return `${show(event)} replaces ${short(held)}, not ${short(previous)}`;
    if (kind !== "put" && held === null) return `${show(event)} removes nothing`;
    if (kind === "expire" && hasTtl === false) return `${show(event)} removes a value without a TTL`;
    if (cause !== undefined && held !== undefined) {
      if (cause.found !== undefined && cause.found !== held)
        return `${showWrite(cause)} found ${short(cause.found)}, not ${short(held)}`;
      if (value !== (cause.kind === "merge" && held !== null ? `${held},${cause.value}` : cause.value))
        return `${show(event)} is not what ${showWrite(cause)} makes of ${short(held)}`;
    }
    const keepsTtl = cause?.kind === "merge" || (cause?.kind === "put" && cause.isUpdate === true);
    if (!keepsTtl || cause.hasTtl) hasTtl = cause?.hasTtl ?? false;
    held = value ?? null;
  }
  if (held === undefined || final === undefined || held === final) return undefined;
  return `its events leave ${short(held)}, a scan finds ${short(final)}`;
}

/** All watchers see one history. */
class Agreement {
  readonly #observed = new Map<string | object, string>();

  add(key: string, { events, causes }: KeyHistory): string | undefined {
    for (const [at, event] of events.entries()) {
      const [cause, next] = [causes[at], events[at + 1]];
      const revision = cause && this.#conflict(cause.atomicGroup ?? cause, String(event.revision));
      if (revision !== undefined) return `the write of ${show(event)} has revision ${revision} elsewhere`;
      const successor = next && this.#conflict(`${key} ${show(event)}`, show(next));
      if (successor !== undefined) return `another watcher saw ${successor} after ${show(event)}`;
    }
    return undefined;
  }

  /** Records an observation, and returns the earlier one of the same subject if they differ. */
  #conflict(subject: string | object, observation: string): string | undefined {
    const before = this.#observed.getOrInsert(subject, observation);
    return before === observation ? undefined : before;
  }
}
