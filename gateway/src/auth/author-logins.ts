/** A client for each person or job that acts as a user, because a stream to a store has one author. */
import { Problem } from "../http/problem.js";
import type { Login } from "./authenticator.js";
import { MAX_LOGIN_CHECK_MS } from "./config.js";

/** Longer than any request goes without checking its login: a wait for a lock and its call take two minutes. */
const IDLE_MS = 3 * MAX_LOGIN_CHECK_MS;
/** Each has a connection to every store that it has called. */
const MAX_AUTHORS_PER_USER = 512;

interface Entry {
  readonly login: Promise<Login>;
  usedAtMs: number;
}

export class AuthorLogins {
  readonly #open: (user: string, author: string) => Promise<Login>;
  readonly #byUser = new Map<string, Map<string, Entry>>();

  constructor(open: (user: string, author: string) => Promise<Login>) {
    this.#open = open;
  }

  /** An author gets the same client until it has been idle. Rejects with SERVER_BUSY if the user has too many. */
  async login(user: string, author: string): Promise<Login> {
    const entries = this.#byUser.getOrInsertComputed(user, () => new Map());
    if (!entries.has(author) && entries.size >= MAX_AUTHORS_PER_USER)
      throw new Problem("SERVER_BUSY", `${MAX_AUTHORS_PER_USER} people and jobs are acting as ${user}: retry later`);
    const entry = entries.getOrInsertComputed(author, () => {
      const login = this.#open(user, author);
      login.catch(() => entries.delete(author)); // its requests get the error
      return { login, usedAtMs: 0 };
    });
    entry.usedAtMs = performance.now();
    return entry.login;
  }

  /** Closes the clients that have had no login for `idleMs`. */
  async closeIdle(idleMs = IDLE_MS): Promise<void> {
    const idle: Entry[] = [];
    for (const [user, entries] of this.#byUser) {
      for (const [author, entry] of entries)
        if (performance.now() - entry.usedAtMs >= idleMs && entries.delete(author)) idle.push(entry);
      if (entries.size === 0) this.#byUser.delete(user);
    }
    await Promise.allSettled(idle.map(async ({ login }) => (await login).kv.close()));
  }
}
