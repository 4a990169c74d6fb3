/**
 * Forces a new membership on one peer after quorum loss (unsafe recovery): waits until it is leaderless and idle,
 * writes the change, and restarts the core.
 *
 * The change is written directly to the log, as an entry that is already committed. The core does not see that write,
 * so it must have nothing in flight, is halted before the append, and is rebuilt once the append is durable.
 */
import { deferred, RheaError, sleep, type Deferred } from "@rhea/common";
import type { RawNode } from "../../core/index.js";
import type { ConfState, PeerId } from "../../core/types.js";
import type { GroupLog } from "../../log/api.js";
import type { HostLimits, PeerInfo, RaftHostOptions } from "../api.js";
import type { PeerLocation } from "../group-host.js";
import { changeBusy, hasLeader } from "../node-errors.js";
import type { MemberList } from "./membership.js";
import { checkReset, isConfiguration, resetRecords, withId } from "./reset-peers.js";

/** How long to wait for writes and applies to drain. */
const MAX_ELECTION_TIMEOUTS = 10;

/** What a reset needs of its group. */
export interface ResetTarget {
  readonly groupId: number;
  readonly peerId: PeerId;
  readonly members: MemberList;
  readonly confState: ConfState;
  readonly log: GroupLog;
  readonly host: { readonly options: RaftHostOptions; readonly limits: HostLimits };
  requireCore(): RawNode;
  leaderHint(): PeerLocation;
  /** Whether nothing is being written and all that is committed is applied. */
  isDrained(): boolean;
  /** Stops the core permanently; nothing is received or sent until {@link ResetTarget.restart}. */
  halt(): void;
  /** Starts the core from what the log has now, unless the peer was stopped meanwhile. */
  restart(): void;
}

export class GroupReset {
  readonly #target: ResetTarget;
  #isRunning = false;
  #applying: { readonly index: number; readonly done: Deferred } | undefined;

  constructor(target: ResetTarget) {
    this.#target = target;
  }

  /** Index up to which the core has to have applied before it may campaign; 0: no reset waits. */
  get awaitedIndex(): number {
    return this.#applying?.index ?? 0;
  }

  /** Takes a configuration by force; resolves when it is in effect here. */
  async run(named: readonly PeerInfo[]): Promise<void> {
    const { groupId, peerId, confState } = this.#target;
    const members = this.#target.members.all;
    const peers = named.map((peer) => withId(members, peer));
    checkReset({ groupId, peerId, members }, peers);
    if (this.#isRunning) throw changeBusy(groupId);
    if (isConfiguration(members, confState, peers)) return;
    this.#isRunning = true;
    try {
      await this.#waitUntilDrained();
      await this.#write(peers);
    } finally {
      this.#isRunning = false;
    }
  }

  /** The core has applied up to the awaited index. */
  onApplied(): void {
    this.#applying?.done.resolve();
    this.#applying = undefined;
  }

  /** The peer stops. */
  reject(error: RheaError): void {
    this.#applying?.done.reject(error);
    this.#applying = undefined;
  }

  /** Also gives an existing leader one election timeout to make contact. */
  async #waitUntilDrained(): Promise<void> {
    const { groupId, host } = this.#target;
    const { electionTicks, tickMs } = host.limits;
    for (let waited = 0; ; waited++) {
      this.#requireNoLeader();
      if (waited >= electionTicks && this.#target.isDrained()) return;
      if (waited >= MAX_ELECTION_TIMEOUTS * electionTicks) {
        const why = `it is still writing or applying after ${waited * tickMs} ms`;
        throw new RheaError("SERVER_BUSY", `group ${groupId}: cannot reset its peers: ${why}: retry later`, {
          details: { regionId: groupId, retryAfterMs: tickMs * electionTicks },
        });
      }
      await sleep(host.options.scheduler, tickMs);
    }
  }

  /** Returns the present term. Throws where the peer does not run, and OPERATION_REFUSED where there is a leader. */
  #requireNoLeader(): number {
    const { lead, term } = this.#target.requireCore().basicStatus();
    if (lead !== 0) throw hasLeader(this.#target.groupId, this.#target.leaderHint());
    return term;
  }

  async #write(peers: readonly PeerInfo[]): Promise<void> {
    const { groupId, peerId, log, members, host } = this.#target;
    const present = { term: this.#requireNoLeader(), members: members.all };
    const { records, hardState, index } = resetRecords(log, present, peers, host.options.rng.int(256));
    const done = deferred();
    this.#applying = { index, done };
    this.#target.halt();
    await host.options.log.append(records);
    host.options.observer?.onHardState?.(groupId, peerId, hardState);
    this.#target.restart();
    await done.promise;
  }
}
