/** The limits that all streams of one native user share, so that more connections get no more of the store. */
import { crc32, Semaphore, type SlowCallLog, type Caller } from "@rhea/common";
import type { AdmissionController, MemoryBudget, Tenant } from "@rhea/common/admission";
import type { WriteSender } from "@rhea/proto";

/** Bytes of large messages in progress. Other users' writes wait for the same fsync. */
const LARGE_MESSAGES_BYTES = 1.5 * 2 ** 20;
/** One user's concurrent scans and multi-gets, each of which holds its rows in memory while it runs. */
const LONG_READS = 8;

export class User {
  /**
   * Identifies the user in the log. Administrators have 0. Sessions store their watermarks under it, so every store and
   * version must derive the same ID, or a late retry could be applied twice.
   */
  readonly id: number;
  /** The author of its writes. */
  readonly writer: WriteSender;
  readonly tenant: Tenant;
  readonly largeMessages = new Semaphore(LARGE_MESSAGES_BYTES);
  readonly longReads = new Semaphore(LONG_READS);
  /** Messages that have arrived but not started. */
  readonly queued: MemoryBudget;
  /** Unanswered operations. Each keeps its whole message in memory. */
  readonly open: MemoryBudget;
  /** Reads that wait for a lock or a change. */
  readonly parked: MemoryBudget;
  /** Size of the stored values that its merges and renewals are rewriting (`append-limit.ts`). */
  readonly copiedBytes = { small: 0, large: 0 };
  /** Made with its first stream. */
  slowCalls: SlowCallLog | undefined;

  constructor(id: number, name: string, tenant: Tenant) {
    this.id = id;
    this.writer = { user: id, name, inventories: [], isRestore: false };
    this.tenant = tenant;
    this.queued = tenant.budgets.requests.child({ limitBytes: 16 << 20 });
    this.open = tenant.budgets.requests.child({ limitBytes: 128 << 20 });
    this.parked = tenant.budgets.watchers.child({ limitBytes: 16 << 20 });
  }
}

const ANONYMOUS = "anonymous";

/** The users of one store, by the name in the certificate. Without TLS all callers are one user. */
export class Users {
  readonly #users = new Map<string, User>();
  readonly #admission: AdmissionController;

  constructor(admission: AdmissionController) {
    this.#admission = admission;
  }

  of(caller: Pick<Caller, "role" | "name" | "isAnonymous"> = { role: "system", name: ANONYMOUS }): User {
    const { role, name, isAnonymous = false } = caller;
    // Weights are looked up by a client's bare name, which cannot contain a slash.
    const key = role === "client" ? name : `${role}/${name}`;
    const id = role === "client" ? crc32(Buffer.from(name)) : 0;
    return this.#users.getOrInsertComputed(
      key,
      () => new User(id, isAnonymous ? ANONYMOUS : role === "system" ? name : key, this.#admission.tenant("user", key)),
    );
  }
}
