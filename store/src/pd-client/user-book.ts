/** What each user may reach, as PD said last; kept on disk so that users are served after a restart with PD down. */
import type { Disk, Logger } from "@rhea/common";
import type { User } from "@rhea/proto";
import { reachOf, type Reach } from "../service/grants.js";
import { SavedWord } from "./saved-word.js";

/** The users of the cluster; none before PD or the file has named any. */
export class UserBook {
  readonly #file: SavedWord;
  #reaches = new Map<string, Reach>();
  /** Without users, now or before, there is no file. */
  #hasFile = false;

  constructor(disk: Disk, directory: string, logger: Logger) {
    this.#file = new SavedWord(disk, directory, "users.json", logger);
  }

  /** Reads what an earlier process kept. */
  load(): Promise<void> {
    return this.#file.load((users) => this.#take(users as User[]));
  }

  /** Undefined for who is no user. */
  reachOf(name: string): Reach | undefined {
    return this.#reaches.get(name);
  }

  /** Replaces all users, at once. */
  update(users: readonly User[]): void {
    this.#take(users);
    if (this.#hasFile) this.#file.save(users);
  }

  #take(users: readonly User[]): void {
    this.#reaches = new Map(users.map(({ name, grants }) => [name, reachOf(grants)]));
    this.#hasFile ||= users.length > 0;
  }
}
