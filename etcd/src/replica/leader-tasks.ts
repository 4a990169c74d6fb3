/**
 * Background work of a keyspace's leader: lease expiry, auto-compaction, and sweeps, which delete compacted rows. Apply
 * revalidates each command, so late or duplicate ones are harmless.
 */
import { EMPTY_BYTES } from "@rhea/common";
import type { Tenant } from "@rhea/common/admission";
import type { Group } from "../host.js";
import { numberOf, type Action } from "../state/commands.js";
import { needsSweep } from "../state/compaction.js";
import type { KeyspaceState } from "../state/keyspace-state.js";
import { AutoCompaction } from "./auto-compaction.js";
import { LeaseExpiry } from "./lease-expiry.js";
import type { Proposals } from "./proposals.js";

/** Concurrent sweeps when the proposal queue is full. They then delete twice as many rows as writes can add. */
const MAX_CONCURRENT_SWEEPS = 4;

interface Dependencies {
  readonly state: KeyspaceState;
  readonly group: Group;
  readonly tenant: Tenant;
  readonly proposals: Proposals;
  readonly urgent: Proposals;
}

export class LeaderTasks {
  readonly #deps: Dependencies;
  readonly leases: LeaseExpiry;
  readonly #autoCompaction: AutoCompaction;
  #isSweeping = false;

  constructor(deps: Dependencies, nowMs: number) {
    const propose = (action: Action, request: Uint8Array) => this.#propose(action, request);
    this.leases = new LeaseExpiry(deps, propose, nowMs);
    this.#autoCompaction = new AutoCompaction(deps, propose, nowMs);
    this.#deps = deps;
  }

  tick(nowMs: number): void {
    this.sweep();
    this.leases.tick(nowMs);
    this.#autoCompaction.tick(nowMs);
  }

  /** Proposes sweeps, if any are due and none is in flight. */
  sweep(): void {
    const { state, group } = this.#deps;
    if (this.#isSweeping || !needsSweep(state) || !group.isLeader) return;
    this.#isSweeping = true;
    const length = Math.max(1, Math.ceil(MAX_CONCURRENT_SWEEPS * this.#deps.proposals.fullness));
    void Promise.all(Array.from({ length }, () => this.#propose("sweep", EMPTY_BYTES))).then((outcomes) => {
      this.#isSweeping = false;
      if (!outcomes.includes(false)) this.sweep();
    });
  }

  /** Resolves to false on failure. The next tick retries. */
  #propose(action: Action, request: Uint8Array): Promise<boolean> {
    return this.#deps.urgent.submit({ action: numberOf(action), request }).then(
      () => true,
      () => false,
    );
  }
}
