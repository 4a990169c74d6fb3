/** The files in which keyspace replicas save their indexes, one for each peer (docs/internals/keyspaces.md). */
import { RheaError, TaskQueue, readWholeFile, replaceFile } from "@rhea/common";
import type { IndexFile } from "@rhea/etcd";
import type { StoreEnvironment } from "../base/api.js";
import type { Region } from "../region/region.js";

const nameOf = ({ regionId, peerId }: Region): string => `${regionId}-${peerId}`;

export class IndexFiles {
  readonly #env: StoreEnvironment;
  readonly #directory: string;
  /** A replica must not read or write a file before the removal of its predecessor's. */
  readonly #tasks = new TaskQueue();

  constructor(env: StoreEnvironment, directory: string) {
    this.#env = env;
    this.#directory = directory;
  }

  /** Nothing is written once `isCurrent` is false. */
  of(region: Region, isCurrent: () => boolean): IndexFile {
    const [{ disk }, name] = [this.#env, nameOf(region)];
    const path = `${this.#directory}/${name}`;
    return {
      minBytes: region.context.limits.savedIndexBytes,
      // A file that cannot be read counts as missing.
      read: () => this.#tasks.run(() => readWholeFile(disk, path)).catch(() => undefined),
      write: async (content) => {
        // The file must never be ahead of the rows on disk.
        await region.context.overlay.flush();
        await this.#tasks.run(async () => {
          if (isCurrent()) await (content === undefined ? disk.remove(path) : this.#write(name, content));
        });
      },
    };
  }

  /** Stores another replica's file, once the rows that came with it are durable. If that fails, all rows are read. */
  receive(region: Region, content: Uint8Array): void {
    this.#tasks.run(() => this.#write(nameOf(region), content)).catch(() => undefined);
  }

  /** Call it when a peer's rows are about to be replaced or deleted. */
  remove(region: Region): void {
    const name = nameOf(region);
    this.#removeWhere((other) => other === name);
  }

  /** Removes what a crash has left behind. */
  keepOnly(regions: Iterable<Region>): void {
    const names = new Set(Array.from(regions, nameOf));
    this.#removeWhere((name) => !names.has(name));
  }

  async #write(name: string, content: Uint8Array): Promise<void> {
    const { disk } = this.#env;
    await disk.mkdir(this.#directory);
    await replaceFile(disk, this.#directory, name, content).catch(async (error: unknown) => {
      await disk.remove(`${this.#directory}/${name}.tmp`);
      throw error;
    });
  }

  #removeWhere(isObsolete: (name: string) => boolean): void {
    const { disk, logger } = this.#env;
    const remove = async (): Promise<void> => {
      // The first save makes the directory.
      const names = await disk.list(this.#directory).catch((): string[] => []);
      for (const name of names.filter(isObsolete)) await disk.remove(`${this.#directory}/${name}`);
    };
    this.#tasks.run(remove).catch((thrown: unknown) => {
      const { code, message } = RheaError.from(thrown);
      logger.log("warn", `could not remove a keyspace's saved index: ${message}`, { code });
    });
  }
}
