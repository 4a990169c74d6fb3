/**
 * Selects a watcher's changes and divides them into responses. Events stay in revision order, and those of one revision
 * share a response unless the watcher accepts fragments, because a client resumes after the last revision that it saw.
 */
import { firstWhere } from "@rhea/common";
import type { Host } from "../host.js";
import { Reply } from "../replies/reply.js";
import { changeOf, type Change, type KeyspaceState } from "../state/keyspace-state.js";
import type { Span } from "../state/span.js";
import { STEP_KEYS, sortInSteps, type Work } from "../work.js";

/** A watcher's options, other than its key range. */
export interface WatchFilter {
  readonly wantsPuts: boolean;
  readonly wantsDeletions: boolean;
  readonly wantsPrevious: boolean;
  readonly takesFragments: boolean;
}

/** The events of one response. */
export interface Page {
  /** Incomplete if `isTooLarge`. */
  readonly events: Reply;
  readonly firstRevision: number;
  /** The revision of its last event. */
  readonly revision: number;
  readonly isFragment: boolean;
  /** The values are already encoded, so sending reads no rows. */
  readonly isRead?: boolean;
}

/** A response ends with the revision that exceeds this size. With `fragment`, it ends before the event that does. */
const PAGE = { bytes: 1 << 20, weight: 512 << 10 } as const;
/** An unsynced watcher catches up by at most this many revisions, and about this many changes, at a time. */
const BATCH_SIZE = 32_768;

export const filterKey = ({ wantsPuts, wantsDeletions, wantsPrevious, takesFragments }: WatchFilter): number =>
  Number(wantsPuts) + 2 * Number(wantsDeletions) + 4 * Number(wantsPrevious) + 8 * Number(takesFragments);

/**
 * Filters changes and divides them into responses. Events up to the revision `compacted` have no `prev_kv`. An event
 * must encode to the same bytes on every replica, because failover completes a partly sent response by its byte offset
 * (resume/responses.ts).
 */
export function* pagesOf(
  changes: readonly Change[],
  filter: WatchFilter,
  compacted: number,
  host: Pick<Host, "heapLimitBytes">,
): Work<Page[]> {
  const pages: Page[] = [];
  let [events, firstRevision, revision] = [Reply.withHeapLimit(host), 0, 0];
  for (const [at, { version, previous }] of changes.entries()) {
    if (at % STEP_KEYS === STEP_KEYS - 1) yield;
    const isDeletion = version.count === 0;
    if (!(isDeletion ? filter.wantsDeletions : filter.wantsPuts)) continue;
    const event = new Reply().number(1, Number(isDeletion)).field(2, version);
    if (filter.wantsPrevious && previous !== undefined && version.revision > compacted) event.field(3, previous);
    const isFragment = version.revision === revision;
    const isFull = events.size + event.size > PAGE.bytes || events.weight > PAGE.weight;
    if (events.size > 0 && isFull && (!isFragment || filter.takesFragments)) {
      pages.push({ events, firstRevision, revision, isFragment });
      events = Reply.withHeapLimit(host);
    }
    if (events.size === 0) firstRevision = version.revision;
    events.inline(11, event);
    revision = version.revision;
  }
  if (events.size > 0) pages.push({ events, firstRevision, revision, isFragment: false });
  return pages;
}

/** Changes in order, complete up to the revision `to`. */
export interface ChangeBatch {
  readonly changes: Change[];
  readonly to: number;
}

export const since = (changes: readonly Change[], revision: number): Change[] =>
  changes.slice(firstWhere(changes, ({ version }) => version.revision >= revision));

/**
 * The changes of a key range from a revision on. The result is valid only if `from` is still uncompacted afterwards.
 */
export function* changesSince(state: KeyspaceState, span: Span, from: number): Work<ChangeBatch> {
  let to = Math.min(state.revision, from + BATCH_SIZE);
  let changes: Change[] = [];
  yield* state.index.visitChanged(span, from, (history) => {
    const { versions } = history;
    const after = (bound: number) => firstWhere(versions, ({ revision }) => revision > bound);
    const own = versions.slice(after(from - 1), after(to));
    for (const version of own) changes.push(changeOf(history, version));
    if (to > from && changes.length > 2 * BATCH_SIZE) {
      to = endOfBatch(changes, from);
      changes = changes.filter(({ version }) => version.revision <= to);
    }
    return own.length;
  });
  const inOrder = ({ version: a }: Change, { version: b }: Change) => a.revision - b.revision || a.sub - b.sub;
  return { changes: yield* sortInSteps(changes, inOrder), to };
}

/** The last revision whose changes still fit in one batch, and at least `from`. */
function endOfBatch(changes: readonly Change[], from: number): number {
  const counts = new Uint32Array(BATCH_SIZE + 1);
  for (const { version } of changes) counts[version.revision - from] = (counts[version.revision - from] ?? 0) + 1;
  let sum = 0;
  return from + Math.max(0, counts.findIndex((count) => (sum += count) > BATCH_SIZE) - 1);
}
