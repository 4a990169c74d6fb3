/**
 * A keyspace's proposal queue. It limits the writes in flight in raft; the rest wait here, where they delay no other
 * tenant.
 */
import { isError } from "@rhea/common";
import type { Clock } from "@rhea/common";
import { Queue, type Tenant, type WriteWindow } from "@rhea/common/admission";
import { KeyspaceCommand, toBytes, type KeyspaceCommandInit } from "@rhea/proto";
import type { Group, Proposer } from "../host.js";
import type { Reply } from "../replies/reply.js";
import { numberOf } from "../state/commands.js";
import { ERRORS, type EtcdError } from "../status.js";

const MAX_IN_FLIGHT = { commands: 1_024, bytes: 2 << 20 } as const;
/** The cost in bytes that makes one operation of a transaction count as one command. */
export const COMMAND_BYTES = MAX_IN_FLIGHT.bytes / MAX_IN_FLIGHT.commands;
/** The queue's length limit. It needs no byte limit, because commands count against their calls' memory budgets. */
const MAX_WAITING_COMMANDS = 16_384;
/** Estimated CPU time of a write in the log, network and engine, which the scheduler cannot measure. */
export const COST_MS = { command: 0.03, byte: 10 / 2 ** 20 } as const;
/** An estimate of the unapplied writes that a previous leader left in the log. */
const INHERITED_UNITS = 1 << 14;
const RENEW_LEASE = numberOf("renewLease");

/** A write's estimated apply cost (write-cost.ts). */
export interface Cost {
  /** Added to the command's size while it is in flight. */
  readonly bytes: number;
  readonly puts: number;
  /** The size of its large puts. */
  readonly longBytes?: number;
}
const PLAIN: Cost = { bytes: 0, puts: 0 };

/** The call that has caused a write. */
interface Requester {
  /** False once it was cancelled or its deadline has passed. */
  isWanted(): boolean;
}

/** One command. Only its first answer counts, because that releases its share of the in-flight limits. */
export class Proposal implements Proposer {
  readonly command: Uint8Array;
  /** Its size plus its apply cost. */
  readonly bytes: number;
  readonly requester: Requester | undefined;
  isRenewal = false;
  proposedAtMs = 0;
  #settle: ((answer: Reply | EtcdError) => void) | undefined;

  constructor(
    command: Uint8Array,
    bytes: number,
    requester: Requester | undefined,
    settle: (answer: Reply | EtcdError) => void,
  ) {
    this.command = command;
    this.bytes = bytes;
    this.requester = requester;
    this.#settle = settle;
  }

  answer(answer: Reply | EtcdError): void {
    const settle = this.#settle;
    this.#settle = undefined;
    settle?.(answer);
  }

  onDropped(isUnsure: boolean): void {
    this.answer(isUnsure ? ERRORS.leaderFailed : ERRORS.misdirected);
  }
}

export class Proposals {
  /**
   * The total of all submitted writes: one unit per put and per 256 bytes. Its lead over `appliedUnits` estimates the
   * writes that the index does not show yet, which a new transaction may have to scan.
   */
  submittedUnits = 0;
  /** The size of the large puts that are queued or in flight. */
  longBytes = 0;
  /** For metrics: proposals that raft dropped, or that expired in the queue. */
  failed = 0;
  readonly #group: Group;
  readonly #tenant: Tenant;
  readonly #window: WriteWindow | undefined;
  readonly #clock: Clock;
  readonly #waiting = new Queue<{ readonly proposal: Proposal; readonly queuedAtMs: number }>();
  /** The renewals in flight, oldest first. */
  readonly #renewals = new Set<Proposal>();
  #inFlight = 0;
  #inFlightBytes = 0;
  #isFeeding = false;
  #settledUnits = 0;
  /** The last term in which one of these proposals was applied, and with it all entries of earlier terms. */
  #appliedTerm = 0;

  constructor(group: Group, tenant: Tenant, clock: Clock, window?: WriteWindow) {
    this.#window = window;
    this.#clock = clock;
    this.#group = group;
    this.#tenant = tenant;
  }

  get pending(): number {
    return this.#inFlight + this.#waiting.length;
  }

  /** How long the oldest write has waited for the log. */
  get queueDelayMs(): number {
    const { first } = this.#waiting;
    return first === undefined ? 0 : this.#clock.monotonicMs() - first.queuedAtMs;
  }

  /** How long ago the oldest unapplied renewal was proposed. */
  get renewalDelayMs(): number {
    const [oldest] = this.#renewals;
    return oldest === undefined ? 0 : this.#clock.monotonicMs() - oldest.proposedAtMs;
  }

  /** The used fraction of the in-flight limit, from 0 to 1. */
  get fullness(): number {
    return this.#waiting.length > 0 ? 1 : Math.min(1, this.#inFlightRatio);
  }

  /** The part of {@link Proposals.submittedUnits} that is applied. */
  get appliedUnits(): number {
    return this.#settledUnits - (this.#appliedTerm === this.#group.term ? 0 : INHERITED_UNITS);
  }

  get #inFlightRatio(): number {
    return Math.max(this.#inFlight / MAX_IN_FLIGHT.commands, this.#inFlightBytes / MAX_IN_FLIGHT.bytes);
  }

  get #mayPropose(): boolean {
    const { hasNeighbours, weight } = this.#tenant;
    const size = hasNeighbours ? this.#window?.size(this.pending, weight) : undefined;
    return this.#inFlightRatio < 1 && this.#inFlight < (size ?? Infinity);
  }

  /**
   * Commands are proposed in the order of submission. Resolves to the command's response. Rejects with an EtcdError:
   * after `leaderFailed` the command may still be applied, and after `misdirected` it will not be.
   */
  submit(init: KeyspaceCommandInit, cost = PLAIN, requester?: Requester): Promise<Reply> {
    if (this.#waiting.length >= MAX_WAITING_COMMANDS) return Promise.reject(ERRORS.tooManyRequests);
    const command = toBytes(KeyspaceCommand, init);
    const bytes = command.length + cost.bytes;
    const units = cost.puts === 0 ? 0 : cost.puts + (command.length >> 8);
    const { term } = this.#group;
    const { longBytes = 0 } = cost;
    this.submittedUnits += units;
    this.longBytes += longBytes;
    return new Promise((resolve, reject) => {
      const settle = (answer: Reply | EtcdError): void => {
        this.#inFlight--;
        if (proposal.isRenewal) this.#renewals.delete(proposal);
        this.#inFlightBytes -= bytes;
        this.#settledUnits += units;
        this.longBytes -= longBytes;
        if (answer === ERRORS.leaderFailed || answer === ERRORS.misdirected || answer === ERRORS.deadline)
          this.failed++;
        if (isError(answer)) reject(answer);
        else {
          this.#appliedTerm = term;
          this.#window?.onApplied(proposal.proposedAtMs, this.#clock.monotonicMs());
          resolve(answer);
        }
        this.#feed();
      };
      const proposal = new Proposal(command, bytes, requester, settle);
      proposal.isRenewal = init.action === RENEW_LEASE;
      this.#waiting.push({
        proposal,
        queuedAtMs: this.#clock.monotonicMs(),
      });
      this.#feed();
    });
  }

  #feed(): void {
    if (this.#isFeeding || this.#waiting.length === 0 || !this.#mayPropose) return;
    this.#isFeeding = true;
    // Only the urgent queue, which carries the renewals, has no window.
    this.#tenant.run(this.#step, this.#window === undefined ? "leases" : "apply");
  }

  readonly #step = (): boolean => {
    const proposal = this.#mayPropose ? this.#waiting.shift()?.proposal : undefined;
    if (proposal !== undefined) {
      const { length } = proposal.command;
      this.#inFlight++;
      this.#inFlightBytes += proposal.bytes;
      // Drop abandoned writes, or an overload would long outlast its callers.
      if (proposal.requester?.isWanted() === false) proposal.answer(ERRORS.deadline);
      else {
        this.#tenant.charge(COST_MS.command + length * COST_MS.byte);
        proposal.proposedAtMs = this.#clock.monotonicMs();
        if (proposal.isRenewal) this.#renewals.add(proposal);
        this.#group.propose(proposal.command, proposal);
      }
    }
    return (this.#isFeeding = proposal !== undefined && this.#waiting.length > 0);
  };
}
