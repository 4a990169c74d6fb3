/** etcd's clients with their unary calls. Each goes to any store. No value is written twice, and no call is repeated. */
import { InvariantError, sleep } from "@rhea/common";
import type { Status } from "@rhea/etcd";
import { toBytes } from "@rhea/proto";
import { CompactionRequest, HeaderResponse, LeaseGrantRequest, LeaseRequest, LeaseResponse } from "@rhea/proto/etcd";
import type { SimRandom } from "@rhea/testkit";
import { drawPort, type KeyspaceCluster } from "./keyspace-cluster.js";
import { mayHaveEnded, type KeyspaceHistory, type Notes } from "./history.js";
import { ALL_KEYS, type Keys, type Request, type Step } from "./model.js";
import { CODE, type Port } from "./ports.js";
import { encode } from "./wire.js";

const CALLERS = 3;
const KEYS = 10;
/** Enough for a request that is applied in many steps. */
const BULK = { key: "m", end: "n", size: 40 } as const;
const PATIENT_MS = 10_000;

type Outcome =
  | { readonly notes: Notes; readonly revision: number; readonly bytes: Uint8Array }
  | { readonly notes?: undefined; readonly status: Status };

const drawKey = (random: SimRandom): string => `k${random.int(KEYS)}`;

export function drawKeys(random: SimRandom): Keys {
  const [key = "", last = ""] = [drawKey(random), drawKey(random)].sort();
  return random.pick([{ key, end: "" }, { key, end: `${last}0` }, { key: BULK.key, end: BULK.end }, ALL_KEYS]);
}

/** Those of one keyspace. They start when constructed. */
export class Callers {
  operations = 0;
  completed = 0;
  running = CALLERS;
  readonly #site: KeyspaceCluster;
  readonly #history: KeyspaceHistory;
  /** Bytes of its large values. */
  readonly #fatBytes: number;
  /** As far as anybody knows, so that many comparisons hold. */
  readonly #modRevisions = new Map<string, number>();
  readonly #leases: number[] = [];
  #lastNumber = 0;

  constructor(site: KeyspaceCluster, history: KeyspaceHistory) {
    this.#site = site;
    this.#history = history;
    this.#fatBytes = site.random.pick([0, 0, 0, 60_000]);
    for (let i = 0; i < CALLERS; i++) this.#work().then(() => this.running--, site.onViolation);
  }

  /** Lists all keys. Says what is missing. */
  async readAll(): Promise<string> {
    const port = drawPort(this.#site);
    const list = { success: [{ kind: "range", ...ALL_KEYS, revision: 0, limit: 0 }] } as const;
    return port !== undefined && (await this.#ask(port, list)) ? "" : `${this.#history.name} gives no list`;
  }

  async #work(): Promise<void> {
    const { random, scheduler } = this.#site;
    while (this.#site.phase !== "healed") {
      const port = drawPort(this.#site);
      // Calls that come together share an entry.
      if (port !== undefined) await Promise.all(Array.from({ length: random.pick([1, 1, 4]) }, () => this.#act(port)));
      await sleep(scheduler, random.between(1, 250));
    }
  }

  #act(port: Port): Promise<unknown> {
    const dice = this.#site.random.int(100);
    if (dice < 3) return this.#grant(port);
    if (dice < 8) return this.#renew(port);
    if (dice < 9) return this.#revoke(port);
    if (dice < 11) return this.#compact(port);
    return this.#ask(port, dice < 40 ? this.#drawRead() : this.#drawWrite());
  }

  #drawRead(): Request {
    const { random } = this.#site;
    const revision = random.chance(0.2) ? Math.max(1, this.#history.latest.newest - random.int(60)) : 0;
    const step = { kind: "range", ...drawKeys(random), revision, limit: random.pick([0, 0, 3]) } as const;
    return { success: [step], isSerializable: revision === 0 && random.chance(0.2) };
  }

  #drawWrite(): Request {
    const { random } = this.#site;
    const [key, dice] = [drawKey(random), random.int(100)];
    const lease = random.chance(0.25) ? (this.#drawLease() ?? 0) : 0;
    const put = (to: string, bytes = 0): Step => {
      return { kind: "put", key: to, value: `v${++this.#lastNumber}+${bytes}`, lease };
    };
    if (dice < 40) return { success: [put(key, random.chance(0.4) ? this.#fatBytes : 0)] };
    if (dice < 50) return { success: [{ kind: "delete", ...drawKeys(random) }] };
    if (dice < 55) return { success: Array.from({ length: BULK.size }, (_, i) => put(BULK.key + String(i))) };
    const get = { kind: "range", key, end: "", revision: 0, limit: 0 } as const;
    const success: Step[] = dice < 65 ? [{ kind: "delete", key, end: "" }] : [put(key), put(`${key}-twin`), get];
    return { guard: { key, modRevision: this.#modRevisions.get(key) ?? 0 }, success, failure: [get] };
  }

  /** One of the newest: the others are left to run out. */
  #drawLease(): number | undefined {
    return this.#site.pickAny(this.#leases.slice(-2));
  }

  /** Whether it was answered. */
  async #ask(port: Port, request: Request): Promise<boolean> {
    const { floor, latest } = this.#history;
    const { sure } = latest.compacted;
    const [first] = request.success;
    const past = first?.kind === "range" ? first.revision : 0;
    const { method, bytes, read } = encode(request);
    const outcome = await this.#call(port, method, bytes);
    if (outcome.notes === undefined) {
      const { code, message } = outcome.status;
      if (code === CODE.unavailable || code === CODE.deadline) this.#history.unsure.push({ request, floor });
      const isOfOneLife = latest === this.#history.latest && !this.#history.isReborn;
      if (code === CODE.outOfRange && isOfOneLife && past >= latest.compacted.asked)
        this.#fail(`a read of revision ${past}: ${message}`);
      return false;
    }
    const { notes, revision } = outcome;
    const response = read(outcome.bytes);
    if (notes === latest && past > 0 && past < sure)
      this.#fail(`revision ${past} is read after a compaction at ${sure}`);
    notes.answers.push({ request, floor, revision, response });
    for (const { key, modRevision } of response.results.flatMap(({ kvs }) => kvs))
      this.#modRevisions.set(key, modRevision);
    if (first?.kind === "put" && response.succeeded) this.#modRevisions.set(first.key, revision);
    return true;
  }

  async #grant(port: Port): Promise<void> {
    const [id, ttl, renewedMs] = [++this.#lastNumber, this.#site.random.between(2, 3), this.#site.queue.nowMs];
    const outcome = await this.#call(port, "Lease/LeaseGrant", toBytes(LeaseGrantRequest, { id: BigInt(id), ttl }));
    if (outcome.notes === undefined) return;
    outcome.notes.leases.set(id, { ttlMs: 1_000 * ttl, renewedMs, aliveAt: outcome.revision, mayBeRevoked: false });
    this.#leases.push(id);
  }

  async #renew(port: Port): Promise<void> {
    const { queue, count } = this.#site;
    const [id = 0, sentMs] = [this.#drawLease(), queue.nowMs];
    const outcome = await this.#call(port, "Lease/LeaseKeepAlive", toBytes(LeaseRequest, { id: BigInt(id) }));
    const lease = outcome.notes?.leases.get(id);
    if (outcome.notes === undefined || lease === undefined) return;
    if (LeaseResponse.decode(outcome.bytes).ttl > 0) {
      lease.renewedMs = Math.max(lease.renewedMs, sentMs);
      lease.aliveAt = Math.max(lease.aliveAt, outcome.revision);
      count("renewed");
    } else if (!mayHaveEnded(lease, queue.nowMs)) this.#fail(`lease ${id} has ended before its time`);
  }

  async #revoke(port: Port): Promise<void> {
    const id = this.#drawLease() ?? 0;
    const lease = this.#history.latest.leases.get(id);
    if (lease === undefined) return;
    lease.mayBeRevoked = true;
    const outcome = await this.#call(port, "Lease/LeaseRevoke", toBytes(LeaseRequest, { id: BigInt(id) }));
    if (outcome.notes !== undefined) lease.revokedAt = outcome.revision;
  }

  /** Never beyond the event log. Not in a keyspace that will be deleted: the call could arrive in the next one. */
  async #compact(port: Port): Promise<void> {
    const { life, loggedRevision, compacted } = this.#history.latest;
    const revision = loggedRevision - this.#site.random.pick([0, 0, 5, 40]);
    if (revision <= compacted.asked || (this.#history.isReborn && life === 0)) return;
    compacted.asked = revision;
    const { notes } = await this.#call(port, "KV/Compact", toBytes(CompactionRequest, { revision }));
    if (notes !== undefined) compacted.sure = Math.max(compacted.sure, revision);
  }

  #call(port: Port, method: string, request: Uint8Array): Promise<Outcome> {
    const { queue, random, scheduler, phase } = this.#site;
    const sentMs = queue.nowMs;
    this.operations++;
    return new Promise((resolve) => {
      let outcome: Outcome | undefined;
      const line = port.call(this.#history.name, method, {
        onMessage: (bytes) => {
          const { clusterId = 0, revision = 0 } = HeaderResponse.decode(bytes).header ?? {};
          outcome = { notes: this.#history.hear(clusterId, revision, queue.nowMs), revision, bytes };
          if (method === "Lease/LeaseKeepAlive") line.cancel();
        },
        onEnd: (status) => {
          timer.cancel();
          if (outcome === undefined) this.#checkFailure(method, status, sentMs);
          else this.completed++;
          if (this.#site.phase === "gentle" && method !== "KV/Range") this.#site.count("gentleWrite");
          resolve(outcome ?? { status });
        },
      });
      const timeoutMs = phase === "chaos" ? random.pick([300, 1_000, 3_000]) : PATIENT_MS;
      const timer = scheduler.setTimer(timeoutMs, () => line.cancel({ code: CODE.deadline, message: "no answer" }));
      line.send(request);
    });
  }

  #checkFailure(method: string, { code, message }: Status, sentMs: number): void {
    const { queue, phase, count } = this.#site;
    const { fromMs, toMs } = this.#history.absence;
    const isPassing = code === CODE.unavailable || code === CODE.deadline;
    const isAbsent = code === CODE.notFound && !message.includes("lease");
    count(isPassing ? "unanswered" : isAbsent ? "absent" : "refused");
    // A store that stops ends its streams, and clients renew elsewhere. They also repeat reads.
    const isRepeated = method === "Lease/LeaseKeepAlive" || method === "KV/Range";
    if (isPassing && (phase !== "gentle" || isRepeated)) return;
    if (isAbsent ? queue.nowMs >= fromMs && sentMs <= toMs : code === CODE.notFound || code === CODE.outOfRange) return;
    this.#fail(`${method} fails in the phase ${phase} with ${code}: ${message}`);
  }

  #fail(what: string): void {
    this.#site.onViolation(new InvariantError(`keyspace ${this.#history.name}: ${what}`));
  }
}
