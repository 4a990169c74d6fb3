/**
 * Checks a keyspace's history. It replays the event log, which gives the state at each revision. Every response and
 * watch must match those states, and every revision must come from one request or one lease expiry.
 */
import {
  isBefore,
  mayHaveEnded,
  type CompletedRequest,
  type SentRequest,
  type KeyspaceHistory,
  type IncarnationHistory,
  type Observation,
} from "./history.js";
import { covers, deletionOf, evaluate, inOrder, stepsOf, withChanges, type Change, type State } from "./model.js";

/** `states` and `changes` are indexed by revision. A new keyspace is empty at revision 1, so writes begin at 2. */
interface Replay {
  readonly recorded: IncarnationHistory;
  readonly states: readonly State[];
  readonly changes: readonly (readonly Change[])[];
}

const text = (value: unknown): string => JSON.stringify(value);
const brief = (value: unknown): string => text(value).slice(0, 500);

/**
 * Describes what is wrong, if anything. The event log of a keyspace that was deleted may end early: what came later is
 * checked by its order alone.
 */
export function checkKeyspace({
  name,
  incarnations,
  indeterminate,
}: Pick<KeyspaceHistory, "name" | "incarnations" | "indeterminate">): string | undefined {
  let former = 1;
  for (const recorded of incarnations.values()) {
    if (former > 1 && recorded.firstRevision <= former + 1)
      return `keyspace ${name} begins again at revision ${recorded.firstRevision}, after ${former}`;
    former = recorded.newest;
    const [problem] = findProblems(recorded, indeterminate);
    if (problem !== undefined) return `keyspace ${name}, life ${recorded.incarnation}: ${problem}`;
  }
  return undefined;
}

function* findProblems(recorded: IncarnationHistory, indeterminate: readonly SentRequest[]): Generator<string> {
  const replay = replayOf(recorded);
  const { newest, loggedRevision, isDeleted, completedRequests, observations, leases } = recorded;
  if (!isDeleted && newest > loggedRevision)
    yield `revision ${newest} was heard of, but its events end at ${loggedRevision}`;
  const claimed = new Set<number>();
  for (const completed of completedRequests) {
    const { revision } = completed;
    if (hasWritten(completed) && claimed.size === claimed.add(revision).size)
      yield `two writes got revision ${revision}`;
    yield* responseProblems(replay, completed);
  }
  for (const observation of observations) yield* observationProblems(replay, observation);
  for (const [id, { revokedAt = Infinity }] of leases) {
    const outlives = replay.states.slice(revokedAt).some((state) => [...state.values()].some((kv) => kv.lease === id));
    if (outlives) yield `lease ${id} has keys after its revocation at ${revokedAt}`;
  }
  const matches = new Map<SentRequest, number>();
  for (let revision = recorded.firstRevision + 1; revision <= loggedRevision; revision++) {
    if (claimed.has(revision) || isEndOfLease(replay, revision)) continue;
    if (!matchRequest(replay, revision, { indeterminate, matches, tried: new Set() }))
      yield `nobody has asked for revision ${revision}, or not twice: ${brief(replay.changes[revision])}`;
  }
}

function replayOf(recorded: IncarnationHistory): Replay {
  const seen = Array.from({ length: recorded.loggedRevision + 1 }, (): Change[] => []);
  for (const change of recorded.eventLog) seen[change.kv.modRevision]?.push(change);
  const states: State[] = [];
  const changes = seen.map((own) => {
    const before = states.at(-1) ?? new Map<string, never>();
    states.push(withChanges(before, own));
    return own.map(({ kv }) => ({ kv, previous: before.get(kv.key) }));
  });
  return { recorded, states, changes };
}

function hasWritten({ request, response: { succeeded, results } }: CompletedRequest): boolean {
  return stepsOf(request, succeeded).some(({ kind }, at) => kind !== "range" && results[at]?.count !== 0);
}

function* responseProblems({ recorded, states, changes }: Replay, completed: CompletedRequest): Generator<string> {
  const { request, response, floor, revision } = completed;
  const appliedAt = revision - Number(hasWritten(completed));
  const what = (): string => `${brief(request)} with revision ${revision}`;
  if (request.isSerializable !== true && isBefore({ incarnation: recorded.incarnation, revision: appliedAt }, floor))
    yield `${what()} is stale: it was sent after ${text({ life: floor.incarnation, revision: floor.revision })}`;
  if (revision > recorded.loggedRevision) return;
  const expected = evaluate(request, states, appliedAt);
  if (text(expected.response) !== text(response))
    yield `${what()} got ${brief(response)}, not ${brief(expected.response)}`;
  if (appliedAt < revision && text(expected.changes) !== text(changes[revision]))
    yield `${what()} was acknowledged, but that revision is ${brief(changes[revision])}`;
}

function* observationProblems({ recorded, changes }: Replay, observation: Observation): Generator<string> {
  const { from, to, key, end } = observation;
  const expected = changes.slice(from, to + 1).flatMap((own) => own.filter(({ kv }) => covers(observation, kv.key)));
  const seen = observation.changes.filter(({ kv }) => kv.modRevision <= recorded.loggedRevision);
  const fits = ({ kv, previous }: Change, at: number): boolean => {
    // Compaction may have removed an event's previous value, which a watch then omits.
    const isForgotten = previous === undefined && kv.modRevision <= recorded.compacted.asked;
    return text(kv) === text(expected[at]?.kv) && (isForgotten || text(previous) === text(expected[at]?.previous));
  };
  if (seen.length !== expected.length || !seen.every(fits))
    yield `a watch of ${key}..${end} saw in revisions ${from} to ${to} ${brief(seen)}, not ${brief(expected)}`;
}

/**
 * Whether a revision is a valid end of a lease: it deletes exactly that lease's keys, is not early, and no later write
 * uses the lease.
 */
function isEndOfLease({ recorded, states, changes }: Replay, revision: number): boolean {
  const id = changes[revision]?.[0]?.previous?.lease ?? 0;
  const lease = recorded.leases.get(id);
  if (lease === undefined || lease.aliveAt >= revision) return false;
  const held = inOrder(states[revision - 1] ?? new Map(), (kv) => kv.lease === id);
  return (
    mayHaveEnded(lease, recorded.observedMs[revision] ?? 0) &&
    text(held.map((kv) => deletionOf(kv, revision))) === text(changes[revision]) &&
    !recorded.eventLog.some(({ kv }) => kv.lease === id && kv.modRevision > revision)
  );
}

interface Search {
  readonly indeterminate: readonly SentRequest[];
  /** The revision assigned to each request with an unknown outcome. */
  readonly matches: Map<SentRequest, number>;
  readonly tried: Set<SentRequest>;
}

/**
 * Finds a request with an unknown outcome that explains a revision. This is bipartite matching by augmenting paths: a
 * request that is already matched can be taken if another explains its revision.
 */
function matchRequest(replay: Replay, revision: number, search: Search): boolean {
  const { recorded, states, changes } = replay;
  const { indeterminate, matches, tried } = search;
  const wanted = text(changes[revision]);
  for (const asked of wanted === "[]" ? [] : indeterminate) {
    if (tried.has(asked) || !isBefore(asked.floor, { incarnation: recorded.incarnation, revision })) continue;
    if (text(evaluate(asked.request, states, revision - 1).changes) !== wanted) continue;
    tried.add(asked);
    const taken = matches.get(asked);
    if (taken !== undefined && !matchRequest(replay, taken, search)) continue;
    matches.set(asked, revision);
    return true;
  }
  return false;
}
