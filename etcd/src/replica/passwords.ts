/**
 * Hashes and checks etcd users' passwords. A hash takes 40 to 80 ms of another thread, so a store computes one at a
 * time, round-robin by keyspace.
 */
import { scrypt, timingSafeEqual } from "node:crypto";
import { fromLatin1, toLatin1, type Rng } from "@rhea/common";
import { Queue } from "@rhea/common/admission";
import { BCRYPT, SCRYPT, blockingBcrypt, isScryptHash, newBcryptHash, type Bcrypt } from "../password-hash.js";
import type { Outbox } from "../replies/outbox.js";
import { ERRORS } from "../status.js";

/**
 * scrypt's N. Stored hashes do not record it, so `stored` must never change. `remembered` is for the in-memory cache.
 */
const COST = { stored: 16_384, remembered: 2 } as const;

/** The waiting call. Its keyspace's memory budget limits the queue. */
type Requester = Pick<Outbox, "call" | "isOver">;

/** scrypt ignores trailing zeros, so a byte that is invalid in UTF-8 is appended. */
const bytesOf = (password: string): Buffer =>
  Buffer.concat([Buffer.from(password), Buffer.from(password.endsWith("\0") ? [0xff] : [])]);

const derive = (password: string, salt: Uint8Array, cost: number): Promise<Buffer> =>
  new Promise((resolve, reject) =>
    scrypt(bytesOf(password), salt, SCRYPT.digestBytes, { cost }, (error, hash) =>
      error === null ? resolve(hash) : reject(error),
    ),
  );

export class Passwords {
  readonly #rng: Rng;
  readonly #bcrypt: Bcrypt;
  /** By keyspace; the first is served next. */
  readonly #queues = new Map<string, Queue<() => Promise<void>>>();
  /**
   * Maps a stored hash to a cheap hash of the password that matched it. After a restart, hundreds of clients log in as
   * one user.
   */
  readonly #matched = new WeakMap<Uint8Array, Buffer>();
  #isWorking = false;

  constructor(rng: Rng, bcrypt = blockingBcrypt) {
    this.#rng = rng;
    this.#bcrypt = bcrypt;
  }

  /** Resolves to the hash as it is stored. */
  hash(requester: Requester, password: string, format: "bcrypt" | "scrypt"): Promise<Uint8Array> {
    return this.#enqueue(requester, async () => {
      if (format === "bcrypt") return fromLatin1(await newBcryptHash(password, this.#rng, this.#bcrypt));
      const salt = this.#rng.bytes(SCRYPT.saltBytes);
      return Buffer.concat([salt, await derive(password, salt, COST.stored)]);
    });
  }

  /** A cached password queues too. Otherwise the lack of a quick response would reveal a wrong guess at no cost. */
  matches(requester: Requester, password: string, stored: Uint8Array): Promise<boolean> {
    return this.#enqueue(requester, async () => {
      const [cheap, known] = [await derive(password, stored, COST.remembered), this.#matched.get(stored)];
      if (known !== undefined && timingSafeEqual(cheap, known)) return true;
      const isMatch = await this.#verify(password, stored);
      if (isMatch) this.#matched.set(stored, cheap);
      return isMatch;
    });
  }

  async #verify(password: string, stored: Uint8Array): Promise<boolean> {
    if (stored.length === 0) {
      // An unknown user takes as long as a wrong password.
      await newBcryptHash(password, this.#rng, this.#bcrypt);
      return false;
    }
    const saltLength = isScryptHash(stored) ? SCRYPT.saltBytes : BCRYPT.saltLength;
    const salt = stored.subarray(0, saltLength);
    const digest = isScryptHash(stored)
      ? await derive(password, salt, COST.stored)
      : fromLatin1(await this.#bcrypt(password, toLatin1(salt))).subarray(saltLength);
    return timingSafeEqual(digest, stored.subarray(saltLength));
  }

  #enqueue<T>(requester: Requester, task: () => Promise<T>): Promise<T> {
    const { keyspace } = requester.call;
    const queue = this.#queues.getOrInsertComputed(keyspace, () => new Queue());
    return new Promise((resolve, reject) => {
      queue.push(async () => (requester.isOver ? reject(ERRORS.deadline) : task().then(resolve, reject)));
      if (!this.#isWorking) void this.#work();
    });
  }

  async #work(): Promise<void> {
    this.#isWorking = true;
    for (const [keyspace, queue] of this.#queues) {
      await queue.shift()?.();
      this.#queues.delete(keyspace);
      if (queue.length > 0) this.#queues.set(keyspace, queue);
    }
    this.#isWorking = false;
  }
}
