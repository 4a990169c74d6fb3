/**
 * Checks a keyspace's history. It replays the event log, which gives the state at each revision. Every response and watch must match those states, and
 * every revision must come from one request or one lease expiry.
 */
import {
  isBefore,
  mayHaveEnded,
  type CompletedRequest,
  type SentRequest,
  type KeyspaceHistory,
  type Notes,
  type Observation,
} from "./history.js";
import { covers, deletionOf, evaluate, inOrder, stepsOf, withChanges, type Change, type State } from "./model.js";

/** Both by revision. */
interface Replay {
  readonly notes: Notes;
  readonly states: readonly State[];
  readonly changes: readonly (readonly Change[])[];
}

const text = (value: unknown): string => JSON.stringify(value);
const brief = (value: unknown): string => text(value).slice(0, 500);

/** Describes what is wrong, if anything. The event log of a keyspace that was deleted may end early: what came later is checked by its order alone. */
export function checkKeyspace({
  name,
  lives,
  unsure,
}: Pick<KeyspaceHistory, "name" | "lives" | "unsure">): string | undefined {
  for (const notes of lives.values()) {
    const [wrong] = findProblems(notes, unsure);
    if (wrong !== undefined) return `keyspace ${name}, life ${notes.life}: ${wrong}`;
  }
  return undefined;
}

function* findProblems(notes: Notes, unsure: readonly SentRequest[]): Generator<string> {
  const replay = replayOf(notes);
  const { newest, loggedRevision, isDeleted, answers, observations, leases } = notes;
  if (!isDeleted && newest > loggedRevision)
    yield `revision ${newest} was heard of, but its events end at ${loggedRevision}`;
  const claimed = new Set<number>();
  for (const answer of answers) {
    const { revision } = answer;
    if (hasWritten(answer) && claimed.size === claimed.add(revision).size) yield `two writes got revision ${revision}`;
    yield* answerProblems(replay, answer);
  }
  for (const observation of observations) yield* observationProblems(replay, observation);
  for (const [id, { revokedAt = Infinity }] of leases) {
    const outlives = replay.states.slice(revokedAt).some((state) => [...state.values()].some((kv) => kv.lease === id));
    if (outlives) yield `lease ${id} has keys after its revocation at ${revokedAt}`;
  }
  const authors = new Map<SentRequest, number>();
  for (let revision = 2; revision <= loggedRevision; revision++) {
    if (claimed.has(revision) || isEndOfLease(replay, revision)) continue;
    if (!findAuthor(replay, revision, { unsure, authors, tried: new Set() }))
      yield `nobody has asked for revision ${revision}, or not twice: ${brief(replay.changes[revision])}`;
  }
}

function replayOf(notes: Notes): Replay {
  const seen = Array.from({ length: notes.loggedRevision + 1 }, (): Change[] => []);
  for (const change of notes.eventLog) seen[change.kv.modRevision]?.push(change);
  const states: State[] = [];
  const changes = seen.map((own) => {
    const before = states.at(-1) ?? new Map<string, never>();
    states.push(withChanges(before, own));
    return own.map(({ kv }) => ({ kv, previous: before.get(kv.key) }));
  });
  return { notes, states, changes };
}

function hasWritten({ request, response: { succeeded, results } }: CompletedRequest): boolean {
  return stepsOf(request, succeeded).some(({ kind }, at) => kind !== "range" && results[at]?.count !== 0);
}

function* answerProblems({ notes, states, changes }: Replay, answer: CompletedRequest): Generator<string> {
  const { request, response, floor, revision } = answer;
  const cameAt = revision - Number(hasWritten(answer));
  const what = (): string => `${brief(request)} with revision ${revision}`;
  if (request.isSerializable !== true && isBefore({ life: notes.life, revision: cameAt }, floor))
    yield `${what()} is stale: it was sent after ${text(floor)}`;
  if (revision > notes.loggedRevision) return;
  const due = evaluate(request, states, cameAt);
  if (text(due.response) !== text(response)) yield `${what()} got ${brief(response)}, not ${brief(due.response)}`;
  if (cameAt < revision && text(due.changes) !== text(changes[revision]))
    yield `${what()} was acknowledged, but that revision is ${brief(changes[revision])}`;
}

function* observationProblems({ notes, changes }: Replay, observation: Observation): Generator<string> {
  const { from, to, key, end } = observation;
  const due = changes.slice(from, to + 1).flatMap((own) => own.filter(({ kv }) => covers(observation, kv.key)));
  const seen = observation.changes.filter(({ kv }) => kv.modRevision <= notes.loggedRevision);
  const fits = ({ kv, previous }: Change, at: number): boolean => {
    const isForgotten = previous === undefined && kv.modRevision <= notes.compacted.asked;
    return text(kv) === text(due[at]?.kv) && (isForgotten || text(previous) === text(due[at]?.previous));
  };
  if (seen.length !== due.length || !seen.every(fits))
    yield `a watch of ${key}..${end} saw in revisions ${from} to ${to} ${brief(seen)}, not ${brief(due)}`;
}

/** All keys of one lease go, not before its time, and nobody uses it afterwards. */
function isEndOfLease({ notes, states, changes }: Replay, revision: number): boolean {
  const id = changes[revision]?.[0]?.previous?.lease ?? 0;
  const lease = notes.leases.get(id);
  if (lease === undefined || lease.aliveAt >= revision) return false;
  const held = inOrder(states[revision - 1] ?? new Map(), (kv) => kv.lease === id);
  return (
    mayHaveEnded(lease, notes.heardMs[revision] ?? 0) &&
    text(held.map((kv) => deletionOf(kv, revision))) === text(changes[revision]) &&
    !notes.eventLog.some(({ kv }) => kv.lease === id && kv.modRevision > revision)
  );
}

interface Search {
  readonly unsure: readonly SentRequest[];
  /** The revision that each has been given. */
  readonly authors: Map<SentRequest, number>;
  readonly tried: Set<SentRequest>;
}

/** Gives a revision to a request without an answer. Two deletions may fit the same revision, so one that is taken is asked to take another. */
function findAuthor(replay: Replay, revision: number, search: Search): boolean {
  const { notes, states, changes } = replay;
  const { unsure, authors, tried } = search;
  const wanted = text(changes[revision]);
  for (const asked of wanted === "[]" ? [] : unsure) {
    if (tried.has(asked) || !isBefore(asked.floor, { life: notes.life, revision })) continue;
    if (text(evaluate(asked.request, states, revision - 1).changes) !== wanted) continue;
    tried.add(asked);
    const taken = authors.get(asked);
    if (taken !== undefined && !findAuthor(replay, taken, search)) continue;
    authors.set(asked, revision);
    return true;
  }
  return false;
}
