/** Where the stores are, as PD said last; kept on disk so that a restart with PD down finds its peers. */
import type { Disk, Logger } from "@rhea/common";
import { Store, StoreState, type StoreInit } from "@rhea/proto";
import { SavedWord } from "./saved-word.js";

/** All stores that were ever announced and are not tombstones. */
export class AddressBook {
  readonly #file: SavedWord;
  readonly #stores = new Map<number, Store>();
  /** Others that a PD without records spoke of; never kept, never told. */
  readonly #rumours = new Map<number, Store>();

  constructor(disk: Disk, directory: string, logger: Logger) {
    this.#file = new SavedWord(disk, directory, "addresses.json", logger);
  }

  /** Reads what an earlier process kept. */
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

  /** Takes news in and saves them in the background. */
  update(stores: readonly Store[]): void {
    if (stores.length === 0) return;
    for (const store of stores) {
      this.#rumours.delete(store.storeId);
      if (store.state === StoreState.STORE_TOMBSTONE) this.#stores.delete(store.storeId);
      else this.#stores.set(store.storeId, store);
    }
    this.#file.save(this.all().map((store) => Buffer.from(Store.encode(store).finish()).toString("base64")));
  }

  /**
   * Takes in what a PD without records repeats: what stores say of themselves, also one that came while PD knew nothing and got an id for the second
   * time. So it may say where a known store is, and never who it is, nor in which life.
   */
  hear(stores: readonly Store[]): void {
    const known = stores.flatMap(({ storeId, uuid, address, raftAddress, statusAddress, etcdUrl }) => {
      const before = this.#stores.get(storeId);
      const isKnown = before !== undefined && Buffer.compare(before.uuid, uuid) === 0;
      return isKnown ? [{ ...before, address, raftAddress, statusAddress, etcdUrl }] : [];
    });
    for (const store of stores) if (!this.#stores.has(store.storeId)) this.#rumours.set(store.storeId, store);
    this.update(known);
  }

  /** Resolves when earlier updates have been written. */
  flush(): Promise<void> {
    return this.#file.flush();
  }

  #find(storeId: number): Store | undefined {
    return this.#stores.get(storeId) ?? this.#rumours.get(storeId);
  }
}
