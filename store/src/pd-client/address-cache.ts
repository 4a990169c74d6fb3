/**
 * Caches the store addresses received from PD on disk, so that a store finds its peers after a restart while PD is
 * down.
 */
import type { Disk, Logger } from "@rhea/common";
import { Store, StoreState, type StoreInit } from "@rhea/proto";
import { CacheFile } from "./cache-file.js";

/** All stores that were ever announced and are not tombstones. */
export class AddressCache {
  readonly #file: CacheFile;
  readonly #stores = new Map<number, Store>();
  /** Unknown stores reported by a PD that has lost its metadata. Never persisted or passed on. */
  readonly #unverified = new Map<number, Store>();

  constructor(disk: Disk, directory: string, logger: Logger) {
    this.#file = new CacheFile(disk, directory, "addresses.json", logger);
  }

  /** Loads the persisted value. */
  load(): Promise<void> {
    return this.#file.load((stored) => {
      for (const one of stored as string[]) {
        const store = Store.decode(Buffer.from(one, "base64"));
        this.#stores.set(store.storeId, store);
      }
    });
  }

  /** `host:port` of a store's raft port. */
  resolve(storeId: number): string | undefined {
    const store = this.#find(storeId);
    if (store === undefined) return undefined;
    return store.raftAddress === "" ? store.address : store.raftAddress;
  }

  /** `host:port` at which clients reach a store. */
  clientAddress(storeId: number): string | undefined {
    return this.#find(storeId)?.address;
  }

  nameOf(storeId: number): string | undefined {
    return this.#stores.get(storeId)?.name;
  }

  all(): StoreInit[] {
    return [...this.#stores.values()];
  }

  /** Applies PD's updates and saves them in the background. */
  update(stores: readonly Store[]): void {
    if (stores.length === 0) return;
    for (const store of stores) {
      this.#unverified.delete(store.storeId);
      if (store.state === StoreState.STORE_TOMBSTONE) this.#stores.delete(store.storeId);
      else this.#stores.set(store.storeId, store);
    }
    this.#file.save(this.all().map((store) => Buffer.from(Store.encode(store).finish()).toString("base64")));
  }

  /**
   * Applies updates from a PD that has lost its metadata and only relays what stores claim, possibly under reused ids.
   * They may change a known store's addresses, but never its identity or incarnation.
   */
  updateUnverified(stores: readonly Store[]): void {
    const known = stores.flatMap(({ storeId, uuid, address, raftAddress, statusAddress, etcdUrl }) => {
      const before = this.#stores.get(storeId);
      const isKnown = before !== undefined && Buffer.compare(before.uuid, uuid) === 0;
      return isKnown ? [{ ...before, address, raftAddress, statusAddress, etcdUrl }] : [];
    });
    for (const store of stores) if (!this.#stores.has(store.storeId)) this.#unverified.set(store.storeId, store);
    this.update(known);
  }

  /** Resolves when earlier updates have been written. */
  flush(): Promise<void> {
    return this.#file.flush();
  }

  #find(storeId: number): Store | undefined {
    return this.#stores.get(storeId) ?? this.#unverified.get(storeId);
  }
}
