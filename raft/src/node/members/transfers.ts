/** Tracks a requested leader transfer until the target leads or the request times out. Used by `GroupAdmin`. */
import { deferred, RheaError, type Deferred } from "@rhea/common";
import type { PeerId } from "../../core/types.js";

/** The leadership transfers of one group: one at a time. */
export class Transfers {
  readonly #groupId: number;
  #pending: { readonly target: PeerId; readonly done: Deferred; readonly deadlineTick: number } | undefined;

  constructor(groupId: number) {
    this.#groupId = groupId;
  }

  get isIdle(): boolean {
    return this.#pending === undefined;
  }

  /** Waits for `target` to lead; an earlier wait for another target ends with an error. */
  waitFor(target: PeerId, deadlineTick: number): Promise<void> {
    if (this.#pending?.target === target) return this.#pending.done.promise;
    this.fail(`peer ${target} was requested instead`);
    this.#pending = { target, done: deferred(), deadlineTick };
    return this.#pending.done.promise;
  }

  onLeader(leader: PeerId): void {
    if (this.#pending?.target !== leader) return;
    this.#pending.done.resolve();
    this.#pending = undefined;
  }

  onTick(tick: number): void {
    if (this.#pending !== undefined && tick >= this.#pending.deadlineTick) {
      this.fail("it did not take over within an election timeout");
    }
  }

  /** Ends a transfer that has not come about. */
  fail(why: string): void {
    if (this.#pending === undefined) return;
    const message = `group ${this.#groupId}: leadership did not move to peer ${this.#pending.target}: ${why}`;
    this.reject(new RheaError("TRANSFER_FAILED", message));
  }

  reject(error: RheaError): void {
    this.#pending?.done.reject(error);
    this.#pending = undefined;
  }
}
