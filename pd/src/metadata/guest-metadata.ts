/**
 * The metadata of a guest cluster (one that shares the PD of another, the host): a view of PD's store under the prefix
 * `of/ID/`, for one coordinator's lifetime.
 */
import { RheaError } from "@rhea/common";
import type { MemberGroup } from "../members/index.js";
import type { MetadataEntry, MetadataStore } from "./metadata-store.js";

/** Where a guest's records begin. The prefix is part of the stored keys, so its format must not change. */
export const guestPrefix = (clusterId: number): string => `of/${clusterId.toString(16).padStart(16, "0")}/`;

/**
 * Reaches no key of the host or of another guest. `group` is the host's own, unrestricted, so a guest must not change
 * PD's membership through it.
 */
export class GuestMetadata implements MetadataStore {
  readonly #parent: MetadataStore;
  readonly #prefix: string;
  #listener: ((isLeader: boolean) => void) | undefined;
  /** Raft applies writes in the order of their proposal, so `close` waits only for the last. */
  #lastWrite: Promise<unknown> = Promise.resolve();
  #isClosed = false;

  constructor(parent: MetadataStore, clusterId: number) {
    this.#parent = parent;
    this.#prefix = guestPrefix(clusterId);
  }

  get isLeader(): boolean {
    return !this.#isClosed && this.#parent.isLeader;
  }

  get leaderAddress(): string {
    return this.#parent.leaderAddress;
  }

  get group(): MemberGroup {
    return this.#parent.group;
  }

  async confirmLeadership(): Promise<void> {
    await this.#parent.confirmLeadership();
    this.#requireOpen();
  }

  async scan(prefix: string): Promise<readonly MetadataEntry[]> {
    const entries = await this.#parent.scan(this.#prefix + prefix);
    return entries.map(({ key, value }) => ({ key: key.slice(this.#prefix.length), value }));
  }

  put(entries: readonly MetadataEntry[]): Promise<void> {
    return this.#write(() => this.#parent.put(entries.map(({ key, value }) => ({ key: this.#prefix + key, value }))));
  }

  delete(keys: readonly string[]): Promise<void> {
    return this.#write(() => this.#parent.delete(keys.map((key) => this.#prefix + key)));
  }

  compareAndPut(key: string, expect: Uint8Array | undefined, value: Uint8Array): Promise<boolean> {
    return this.#write(() => this.#parent.compareAndPut(this.#prefix + key, expect, value));
  }

  async raiseFeatureLevel(): Promise<void> {
    // The format of PD's own log follows the host's level.
  }

  onLeadership(listener: (isLeader: boolean) => void): void {
    this.#listener = listener;
    listener(this.isLeader);
  }

  async transferLeadership(): Promise<void> {
    // Only the host transfers PD's leadership.
  }

  /** Refuses all further writes with NOT_LEADER. Resolves when those in progress have ended. */
  async close(): Promise<void> {
    if (!this.#isClosed) {
      this.#isClosed = true;
      this.#listener?.(false);
    }
    await this.#lastWrite.catch(() => undefined); // its caller has the error
  }

  async #write<T>(write: () => Promise<T>): Promise<T> {
    this.#requireOpen();
    const written = write();
    this.#lastWrite = written;
    return written;
  }

  #requireOpen(): void {
    if (this.#isClosed) throw new RheaError("NOT_LEADER", "PD stopped serving this cluster meanwhile: retry");
  }
}
