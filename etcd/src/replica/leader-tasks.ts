/**
 * Background work of a keyspace's leader: lease expiry, auto-compaction, and sweeps, which delete compacted rows. Apply
 * revalidates each command, so late or duplicate ones are harmless.
 */
import { EMPTY_BYTES } from "@rhea/common";
import type { Tenant } from "@rhea/common/admission";
import { KeyspaceState as Phase, toBytes } from "@rhea/proto";
import { CompactionRequest } from "@rhea/proto/etcd";
import type { Group } from "../host.js";
import { numberOf, type Action } from "../state/commands.js";
import { needsSweep } from "../state/compaction.js";
import type { KeyspaceState } from "../state/keyspace-state.js";
import { LeaseExpiry } from "./lease-expiry.js";
import type { Proposals } from "./proposals.js";

/** Concurrent sweeps when the proposal queue is full. They then delete twice as many rows as writes can add. */
const MAX_CONCURRENT_SWEEPS = 4;
/** How often auto-compaction runs per retention period. */
const COMPACTIONS_PER_RETENTION = 10;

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
  /** Samples of the revision over time, oldest first. Every replica records them, because it may become leader. */
  #samples: { readonly atMs: number; readonly revision: number }[] = [];
  /** The ID of the sampled keyspace, which may be deleted and recreated between two ticks. */
  #sampledId = 0;
  #isSweeping = false;

  constructor(deps: Dependencies, nowMs: number) {
    this.leases = new LeaseExpiry(deps, (action, request) => this.#propose(action, request), nowMs);
    this.#deps = deps;
  }

  tick(nowMs: number): void {
    const { state } = this.#deps;
    this.sweep();
    this.leases.tick(nowMs);
    if (state.record.state !== Phase.KEYSPACE_SERVING) return;
    if (this.#sampledId !== state.record.id) [this.#samples, this.#sampledId] = [[], state.record.id];
    this.#autoCompact(nowMs);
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

  #autoCompact(nowMs: number): void {
    const { state, group } = this.#deps;
    const historyMs = state.record.settings?.historyMs ?? 0;
    const samples = this.#samples;
    const last = samples.at(-1);
    const isDue =
      last === undefined ||
      (last.revision < state.revision && nowMs - last.atMs >= historyMs / COMPACTIONS_PER_RETENTION);
    if (historyMs === 0) return;
    if (isDue) samples.push({ atMs: nowMs, revision: state.revision });
    while (nowMs - (samples[1]?.atMs ?? Infinity) >= historyMs) samples.shift();
    const { atMs, revision } = samples[0] ?? { atMs: nowMs, revision: 0 };
    if (group.isLeader && nowMs - atMs >= historyMs && revision > Math.max(1, state.record.compactedRevision))
      void this.#propose("compact", toBytes(CompactionRequest, { revision }));
  }

  /** Resolves to false on failure. The next tick retries. */
  #propose(action: Action, request: Uint8Array): Promise<boolean> {
    return this.#deps.urgent.submit({ action: numberOf(action), request }).then(
      () => true,
      () => false,
    );
  }
}
