/** Hashes of passwords. A store makes one at a time, its keyspaces in turn: each takes 40 ms of a thread that the disks need too. */
import { scrypt, timingSafeEqual } from "node:crypto";
import type { Rng } from "@rhea/common";
import { ERRORS } from "../status.js";

const [SALT_BYTES, HASH_BYTES] = [16, 32];
const WAITING_PER_KEYSPACE = 256;

export class Passwords {
  readonly #rng: Rng;
  /** By keyspace; the first is served next. */
  readonly #lines = new Map<string, (() => Promise<void>)[]>();
  #isWorking = false;

  constructor(rng: Rng) {
    this.#rng = rng;
  }

  /** Resolves to salt and hash. */
  async hash(keyspace: string, password: string): Promise<Uint8Array> {
    const salt = this.#rng.bytes(SALT_BYTES);
    return Buffer.concat([salt, await this.#derive(keyspace, password, salt)]);
  }

  async matches(keyspace: string, password: string, stored: Uint8Array): Promise<boolean> {
    const derived = await this.#derive(keyspace, password, stored.subarray(0, SALT_BYTES));
    return stored.length === SALT_BYTES + HASH_BYTES && timingSafeEqual(derived, stored.subarray(SALT_BYTES));
  }

  #derive(keyspace: string, password: string, salt: Uint8Array): Promise<Buffer> {
    const line = this.#lines.get(keyspace) ?? [];
    if (line.length >= WAITING_PER_KEYSPACE) return Promise.reject(ERRORS.tooManyRequests);
    this.#lines.set(keyspace, line);
    return new Promise((resolve, reject) => {
      const derive = (done: () => void): void =>
        scrypt(password, salt, HASH_BYTES, (error, hash) => {
          if (error === null) resolve(hash);
          else reject(error);
          done();
        });
      line.push(() => new Promise(derive));
      if (!this.#isWorking) void this.#work();
    });
  }

  async #work(): Promise<void> {
    this.#isWorking = true;
    for (const [keyspace, line] of this.#lines) {
      await line.shift()?.();
      this.#lines.delete(keyspace);
      if (line.length > 0) this.#lines.set(keyspace, line);
    }
    this.#isWorking = false;
  }
}
