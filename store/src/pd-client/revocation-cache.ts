/** Keeps PD's certificate revocations on disk, so that they hold while PD is down, and after it has lost its data. */
import type { Caller, Disk, Logger } from "@rhea/common";
import { RevocationList, type Revocation } from "@rhea/proto";
import { CacheFile } from "./cache-file.js";

export class RevocationCache {
  readonly #file: CacheFile;
  #list = new RevocationList();

  constructor(disk: Disk, directory: string, logger: Logger) {
    this.#file = new CacheFile(disk, directory, "revocations.json", logger);
  }

  load(): Promise<void> {
    return this.#file.load((entries) => (this.#list = new RevocationList(entries as Revocation[])));
  }

  readonly isRevoked = (caller: Caller): boolean => this.#list.revokes(caller);

  get list(): RevocationList {
    return this.#list;
  }

  /** Never removes one, because a PD that has lost its metadata knows fewer. */
  add(entries: readonly Revocation[]): void {
    this.#list = this.#list.with(entries);
    this.#file.save(this.#list.entries);
  }
}
