/**
 * Simulated etcd clients, which send unary calls to random stores and record them for `checkKeyspace`. No value is
 * written twice and no call is retried, so each request can explain at most one revision. A request that times out or
 * ends as unavailable is recorded as indeterminate, because it may still be applied.
 */
import { InvariantError, sleep } from "@rhea/common";
import type { Status } from "@rhea/etcd";
import { toBytes } from "@rhea/proto";
import { CompactionRequest, HeaderResponse, LeaseGrantRequest, LeaseRequest, LeaseResponse } from "@rhea/proto/etcd";
import type { SimRandom } from "@rhea/testkit";
import { randomPort, type KeyspaceCluster } from "./keyspace-cluster.js";
import { mayHaveEnded, type KeyspaceHistory, type IncarnationHistory } from "./history.js";
import { ALL_KEYS, type Keys, type Request, type Step } from "./model.js";
import { CODE, type SimEtcdPort } from "./etcd-port.js";
import { encode } from "./wire.js";

const CALLERS = 3;
const KEYS = 10;
/** Enough for a request that is applied in many steps. */
const BULK = { key: "m", end: "n", size: 40 } as const;
const LONG_TIMEOUT_MS = 10_000;

type Outcome =
  | { readonly recorded: IncarnationHistory; readonly revision: number; readonly bytes: Uint8Array }
  | { readonly recorded?: undefined; readonly status: Status };

const randomKey = (random: SimRandom): string => `k${random.int(KEYS)}`;

export function randomKeys(random: SimRandom): Keys {
  const [key = "", last = ""] = [randomKey(random), randomKey(random)].sort();
  return random.pick([{ key, end: "" }, { key, end: `${last}0` }, { key: BULK.key, end: BULK.end }, ALL_KEYS]);
}

/** The etcd clients of one keyspace. They start when constructed. */
export class EtcdClients {
  operations = 0;
  completed = 0;
  running: number;
  readonly #cluster: KeyspaceCluster;
  readonly #history: KeyspaceHistory;
  /** Bytes of its large values. */
  readonly #largeValueBytes: number;
  /** The last known mod revision of each key, so that many comparisons succeed. */
  readonly #modRevisions = new Map<string, number>();
  readonly #leases: number[] = [];
  #lastNumber = 0;

  constructor(
    cluster: KeyspaceCluster,
    history: KeyspaceHistory,
    { callers = CALLERS, largeValueBytes = cluster.random.pick([0, 0, 0, 60_000]) } = {},
  ) {
    this.#cluster = cluster;
    this.#history = history;
    this.#largeValueBytes = largeValueBytes;
    this.running = callers;
    for (let i = 0; i < callers; i++) this.#work().then(() => this.running--, cluster.onViolation);
  }

  /** Lists all keys. Returns the unmet condition, or "" on success. */
  async readAll(): Promise<string> {
    const port = randomPort(this.#cluster);
    const list = { success: [{ kind: "range", ...ALL_KEYS, revision: 0, limit: 0 }] } as const;
    return port !== undefined && (await this.#request(port, list)) ? "" : `${this.#history.name} gives no list`;
  }

  async #work(): Promise<void> {
    const { random, scheduler } = this.#cluster;
    while (this.#cluster.phase !== "healed") {
      const port = randomPort(this.#cluster);
      // Calls that come together share an entry.
      if (port !== undefined) await Promise.all(Array.from({ length: random.pick([1, 1, 4]) }, () => this.#act(port)));
      await sleep(scheduler, random.between(1, 250));
    }
  }

  #act(port: SimEtcdPort): Promise<unknown> {
    const roll = this.#cluster.random.int(100);
    if (roll < 3) return this.#grant(port);
    if (roll < 8) return this.#renew(port);
    if (roll < 9) return this.#revoke(port);
    if (roll < 11) return this.#compact(port);
    return this.#request(port, roll < 40 ? this.#drawRead() : this.#drawWrite());
  }

  #drawRead(): Request {
    const { random } = this.#cluster;
    const revision = random.chance(0.2) ? Math.max(1, this.#history.latest.newest - random.int(60)) : 0;
    const step = { kind: "range", ...randomKeys(random), revision, limit: random.pick([0, 0, 3]) } as const;
    return { success: [step], isSerializable: revision === 0 && random.chance(0.2) };
  }

  #drawWrite(): Request {
    const { random } = this.#cluster;
    const [key, roll] = [randomKey(random), random.int(100)];
    const lease = random.chance(0.25) ? (this.#drawLease() ?? 0) : 0;
    const put = (to: string, bytes = 0): Step => {
      return { kind: "put", key: to, value: `v${++this.#lastNumber}+${bytes}`, lease };
    };
    if (roll < 40) return { success: [put(key, random.chance(0.4) ? this.#largeValueBytes : 0)] };
    if (roll < 50) return { success: [{ kind: "delete", ...randomKeys(random) }] };
    if (roll < 55) return { success: Array.from({ length: BULK.size }, (_, i) => put(BULK.key + String(i))) };
    const get = { kind: "range", key, end: "", revision: 0, limit: 0 } as const;
    const success: Step[] = roll < 65 ? [{ kind: "delete", key, end: "" }] : [put(key), put(`${key}-twin`), get];
    return { guard: { key, modRevision: this.#modRevisions.get(key) ?? 0 }, success, failure: [get] };
  }

  /** One of the newest: the others are left to run out. */
  #drawLease(): number | undefined {
    return this.#cluster.pickAny(this.#leases.slice(-2));
  }

  /** Whether it was answered. */
  async #request(port: SimEtcdPort, request: Request): Promise<boolean> {
    const { floor, latest } = this.#history;
    const { acknowledged } = latest.compacted;
    const [first] = request.success;
    const past = first?.kind === "range" ? first.revision : 0;
    const { method, bytes, read } = encode(request);
    const outcome = await this.#call(port, method, bytes);
    if (outcome.recorded === undefined) {
      const { code, message } = outcome.status;
      if (code === CODE.unavailable || code === CODE.deadline) this.#history.indeterminate.push({ request, floor });
      const isSameIncarnation = latest === this.#history.latest && !this.#history.isRecreated;
      if (code === CODE.outOfRange && isSameIncarnation && past >= latest.compacted.asked)
        this.#fail(`a read of revision ${past}: ${message}`);
      return false;
    }
    const { recorded, revision } = outcome;
    const response = read(outcome.bytes);
    if (recorded === latest && past > 0 && past < acknowledged)
      this.#fail(`revision ${past} is read after a compaction at ${acknowledged}`);
    recorded.completedRequests.push({ request, floor, revision, response });
    for (const { key, modRevision } of response.results.flatMap(({ kvs }) => kvs))
      this.#modRevisions.set(key, modRevision);
    if (first?.kind === "put" && response.succeeded) this.#modRevisions.set(first.key, revision);
    return true;
  }

  async #grant(port: SimEtcdPort): Promise<void> {
    const [id, ttl, renewedMs] = [++this.#lastNumber, this.#cluster.random.between(2, 3), this.#cluster.queue.nowMs];
    const outcome = await this.#call(port, "Lease/LeaseGrant", toBytes(LeaseGrantRequest, { id: BigInt(id), ttl }));
    if (outcome.recorded === undefined) return;
    outcome.recorded.leases.set(id, { ttlMs: 1_000 * ttl, renewedMs, aliveAt: outcome.revision, mayBeRevoked: false });
    this.#leases.push(id);
  }

  async #renew(port: SimEtcdPort): Promise<void> {
    const { queue, count } = this.#cluster;
    const [id = 0, sentMs] = [this.#drawLease(), queue.nowMs];
    const outcome = await this.#call(port, "Lease/LeaseKeepAlive", toBytes(LeaseRequest, { id: BigInt(id) }));
    const lease = outcome.recorded?.leases.get(id);
    if (outcome.recorded === undefined || lease === undefined) return;
    if (LeaseResponse.decode(outcome.bytes).ttl > 0) {
      lease.renewedMs = Math.max(lease.renewedMs, sentMs);
      lease.aliveAt = Math.max(lease.aliveAt, outcome.revision);
      count("renewed");
    } else if (!mayHaveEnded(lease, queue.nowMs)) this.#fail(`lease ${id} has ended before its time`);
  }

  async #revoke(port: SimEtcdPort): Promise<void> {
    const id = this.#drawLease() ?? 0;
    const lease = this.#history.latest.leases.get(id);
    if (lease === undefined) return;
    lease.mayBeRevoked = true;
    const outcome = await this.#call(port, "Lease/LeaseRevoke", toBytes(LeaseRequest, { id: BigInt(id) }));
    if (outcome.recorded !== undefined) lease.revokedAt = outcome.revision;
  }

  /**
   * Compacts only up to the recorded event log, so that the watcher that records it misses nothing. A keyspace that
   * will be recreated is not compacted, because a delayed call could reach its successor.
   */
  async #compact(port: SimEtcdPort): Promise<void> {
    const { incarnation, loggedRevision, compacted } = this.#history.latest;
    const revision = loggedRevision - this.#cluster.random.pick([0, 0, 5, 40]);
    if (revision <= compacted.asked || (this.#history.isRecreated && incarnation === 0)) return;
    compacted.asked = revision;
    const { recorded } = await this.#call(port, "KV/Compact", toBytes(CompactionRequest, { revision }));
    if (recorded !== undefined) compacted.acknowledged = Math.max(compacted.acknowledged, revision);
  }

  #call(port: SimEtcdPort, method: string, request: Uint8Array): Promise<Outcome> {
    const { queue, random, scheduler, phase } = this.#cluster;
    const sentMs = queue.nowMs;
    this.operations++;
    return new Promise((resolve) => {
      let outcome: Outcome | undefined;
      const rpc = port.call(this.#history.name, method, {
        onMessage: (bytes) => {
          const { clusterId = 0, revision = 0 } = HeaderResponse.decode(bytes).header ?? {};
          outcome = { recorded: this.#history.observe(clusterId, revision, queue.nowMs), revision, bytes };
          if (method === "Lease/LeaseKeepAlive") rpc.cancel();
        },
        onEnd: (status) => {
          timer.cancel();
          if (outcome === undefined) this.#checkFailure(method, status, sentMs);
          else this.completed++;
          if (this.#cluster.phase === "gentle" && method !== "KV/Range") this.#cluster.count("gentleWrite");
          resolve(outcome ?? { status });
        },
      });
      const timeoutMs = phase === "chaos" ? random.pick([300, 1_000, 3_000]) : LONG_TIMEOUT_MS;
      const timer = scheduler.setTimer(timeoutMs, () => rpc.cancel({ code: CODE.deadline, message: "no answer" }));
      rpc.send(request);
    });
  }

  /**
   * Reports a violation unless the error is expected. In the phase `gentle`, no write may time out or be unavailable.
   */
  #checkFailure(method: string, { code, message }: Status, sentMs: number): void {
    const { queue, phase, count } = this.#cluster;
    const { fromMs, toMs } = this.#history.absence;
    const isTransient = code === CODE.unavailable || code === CODE.deadline;
    const isAbsent = code === CODE.notFound && !message.includes("lease");
    count(isTransient ? "unanswered" : isAbsent ? "absent" : "refused");
    // A store that stops ends its streams, and clients renew elsewhere. They also repeat reads.
    const isRepeated = method === "Lease/LeaseKeepAlive" || method === "KV/Range";
    if (isTransient && (phase !== "gentle" || isRepeated)) return;
    if (isAbsent ? queue.nowMs >= fromMs && sentMs <= toMs : code === CODE.notFound || code === CODE.outOfRange) return;
    this.#fail(`${method} fails in the phase ${phase} with ${code}: ${message}`);
  }

  #fail(what: string): void {
    this.#cluster.onViolation(new InvariantError(`keyspace ${this.#history.name}: ${what}`));
  }
}
