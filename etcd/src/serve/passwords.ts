/** Hashes of passwords. A store makes one at a time, its keyspaces in turn: each takes 40 ms of a thread that the disks need too. */
import { scrypt, timingSafeEqual } from "node:crypto";
import type { Rng } from "@rhea/common";
import type { Outbox } from "../replies/outbox.js";
import { ERRORS } from "../status.js";
import { Queue } from "../work.js";

const [SALT_BYTES, HASH_BYTES] = [16, 32];
/** scrypt's N. */
const COST = { stored: 16_384, remembered: 2 } as const;

/** The call that waits. Its keyspace's budget bounds how many do. */
type Asker = Pick<Outbox, "call" | "isOver">;

/** scrypt ignores zeros at the end, so a byte follows them that no text has. */
const bytesOf = (password: string): Buffer =>
  Buffer.concat([Buffer.from(password), Buffer.from(password.endsWith("\0") ? [0xff] : [])]);

const derive = (password: string, salt: Uint8Array, cost: number): Promise<Buffer> =>
  new Promise((resolve, reject) =>
    scrypt(bytesOf(password), salt, HASH_BYTES, { cost }, (error, hash) =>
      error === null ? resolve(hash) : reject(error),
    ),
  );

export class Passwords {
  readonly #rng: Rng;
  /** By keyspace; the first is served next. */
  readonly #lines = new Map<string, Queue<() => Promise<void>>>();
  /** For a stored hash, a cheap one of the password that has matched it: after a restart, hundreds of clients log in as one user. */
  readonly #matched = new WeakMap<Uint8Array, Buffer>();
  #isWorking = false;

  constructor(rng: Rng) {
    this.#rng = rng;
  }

  /** Resolves to salt and hash. */
  hash(asker: Asker, password: string): Promise<Uint8Array> {
    const salt = this.#rng.bytes(SALT_BYTES);
    return this.#inTurn(asker, async () => Buffer.concat([salt, await derive(password, salt, COST.stored)]));
  }

  /** A right password waits its turn too. Else the lack of a quick answer would tell of a wrong one for nothing. */
  matches(asker: Asker, password: string, stored: Uint8Array): Promise<boolean> {
    return this.#inTurn(asker, async () => {
      const [salt, hash] = [stored.subarray(0, SALT_BYTES), stored.subarray(SALT_BYTES)];
      const [cheap, known] = [await derive(password, salt, COST.remembered), this.#matched.get(stored)];
      if (known !== undefined && timingSafeEqual(cheap, known)) return true;
      const derived = await derive(password, salt, COST.stored);
      const isRight = hash.length === HASH_BYTES && timingSafeEqual(derived, hash);
      if (isRight) this.#matched.set(stored, cheap);
      return isRight;
    });
  }

  #inTurn<T>(asker: Asker, task: () => Promise<T>): Promise<T> {
    const { keyspace } = asker.call;
    const line = this.#lines.get(keyspace) ?? new Queue();
    this.#lines.set(keyspace, line);
    return new Promise((resolve, reject) => {
      line.push(async () => (asker.isOver ? reject(ERRORS.deadline) : task().then(resolve, reject)));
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
