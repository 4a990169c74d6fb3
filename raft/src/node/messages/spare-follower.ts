/**
 * Of three voters, the leader needs one follower for a quorum. While small rounds of appends or reads follow each other
 * closely, only the follower that answered first gets them at once. The spare one gets them in batches, which saves it
 * most of its wake-ups and fsyncs, and the leader a message each way.
 *
 * This decides only when a message leaves, so safety does not depend on it. Nothing waits longer than a batch delay. If
 * the chosen follower stalls, the spare therefore completes that round, and takes its place.
 *
 * A follower that serves watches says so in its responses to appends. It is never the spare for appends, and is told at
 * once when all of them are committed.
 */
import { decodeReadSequence } from "../../core/index.js";
import { isCommitAnnouncement } from "../../core/message.js";
import { NO_PEER, type ConfState, type Message, type PeerId } from "../../core/types.js";
import { payloadBytes } from "./message-codec.js";

/** A larger append costs more than its round, so batching would save little. */
const MAX_APPEND_BYTES = 8 << 10;
/**
 * The longest time between the starts of two rounds. Slower rounds would hardly share a batch, and their time goes to
 * the network or a disk, where it pays to wait for whichever follower is faster each time.
 */
const MAX_INTERVAL_MS = 3;

/** The context of a watched follower's response to an append. */
const WATCHED = Uint8Array.of(1);

/** Appends are numbered by their last index, and reads by their sequence. */
interface Rounds {
  sent: number;
  answered: number;
}

export interface SpareFollowerGroup {
  readonly confState: ConfState;
  /** The core sends an entry before it appends it, so `hasInflightAppends` is about earlier entries. */
  readonly ready: { readonly hasInflightAppends: boolean };
}

export class SpareFollower {
  /** See `RaftNode.setWatched`. */
  isWatched = false;
  readonly #group: SpareFollowerGroup;
  readonly #appends: Rounds = { sent: 0, answered: 0 };
  readonly #reads: Rounds = { sent: 0, answered: 0 };
  #term = 0;
  /** The voter that was the first to answer the last answered round. */
  #fastest = NO_PEER;
  #roundStartMs = -Infinity;
  /** Whether the newest round is expected to complete without the spare. */
  #hasSpare = false;
  /** The peers whose last response said that they are watched. Undefined until there is one. */
  #watched: Set<PeerId> | undefined;

  constructor(group: SpareFollowerGroup) {
    this.#group = group;
  }

  /** An outgoing message as it is to be sent. */
  marked(message: Message): Message {
    return this.isWatched && message.type === "appResp" ? { ...message, context: WATCHED } : message;
  }

  /** Call it with each outgoing message. Returns whether it may wait for a batch. `nowMs` is monotonic. */
  onSend(message: Message, nowMs: number): boolean {
    const { type, term, to, index, entries, context } = message;
    const isWatched = type === "app" && this.#watched?.has(to) === true;
    // While later entries are on their way, their own announcement follows soon.
    if (isCommitAnnouncement(message)) return !isWatched || message.commit < index;
    const isAppend = type === "app" && entries.length > 0;
    const round = isAppend ? index + entries.length : type === "heartbeat" ? decodeReadSequence(context) : 0;
    if (round === 0) return false;
    if (term !== this.#term) this.#reset(term);
    const rounds = isAppend ? this.#appends : this.#reads;
    if (round > rounds.sent) {
      // A leader whose own disk is behind needs both followers for a commit.
      const isDiskReady = !isAppend || !this.#group.ready.hasInflightAppends;
      this.#hasSpare = nowMs - this.#roundStartMs < MAX_INTERVAL_MS && isDiskReady && this.#isFastestEnough();
      this.#roundStartMs = nowMs;
      rounds.sent = round;
    }
    if (!this.#hasSpare || round < rounds.sent || to === this.#fastest || isWatched) return false;
    return !isAppend || payloadBytes(message) <= MAX_APPEND_BYTES;
  }

  /** Call it with each incoming message. */
  onReceive({ type, term, from, index, reject, context }: Message): void {
    const isAppend = type === "appResp" && !reject;
    if (isAppend && context?.[0] === WATCHED[0]) (this.#watched ??= new Set()).add(from);
    else if (isAppend) this.#watched?.delete(from);
    const round = isAppend ? index : type === "heartbeatResp" ? decodeReadSequence(context) : 0;
    const rounds = isAppend ? this.#appends : this.#reads;
    if (round <= rounds.answered || term !== this.#term || !this.#group.confState.voters.includes(from)) return;
    rounds.answered = round;
    this.#fastest = from;
  }

  /** Whether the fastest follower makes a quorum with the leader, and no round is still open. */
  #isFastestEnough(): boolean {
    const { voters, votersOutgoing } = this.#group.confState;
    if (voters.length !== 3 || votersOutgoing.length > 0 || !voters.includes(this.#fastest)) return false;
    return this.#appends.answered >= this.#appends.sent && this.#reads.answered >= this.#reads.sent;
  }

  #reset(term: number): void {
    this.#term = term;
    this.#fastest = NO_PEER;
    this.#watched = undefined;
    for (const rounds of [this.#appends, this.#reads]) rounds.sent = rounds.answered = 0;
  }
}
