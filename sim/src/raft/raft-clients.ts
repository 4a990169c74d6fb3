/**
 * The clients of a raft simulation, which append unique items to lists and read them, one call at a time. They call the
 * nodes directly, so they also reach a deposed leader behind a partition. An append is recorded as failed only if it
 * cannot have been applied, and otherwise stays open. A call's first outcome is final.
 */
import { RheaError } from "@rhea/common";
import { createHistory, type AppendListOp, type AppendListResult, type History } from "@rhea/linearizability";
import { createProcessTime } from "@rhea/testkit";
import type { RaftContext } from "./raft-context.js";

export interface Workload {
  readonly clients: number;
  readonly keysPerGroup: number;
  /** Virtual ms between two operations of one client, at most. */
  readonly pauseMs: number;
  readonly readRatio: number;
}

/** After this a client gives an operation up; its outcome stays open. */
const TIMEOUT_MS = 700;

interface Call {
  readonly id: number;
  isOver: boolean;
  /** The client that made it. */
  readonly name: string;
}

export class RaftClients {
  readonly history: History<AppendListOp, AppendListResult>;
  completed = 0;
  /** Clients that wait for an answer. */
  waiting = 0;
  readonly #context: RaftContext & Workload;
  #isStopped = false;
  #serial = 0;

  constructor(context: RaftContext & Workload) {
    this.#context = context;
    this.history = createHistory(createProcessTime(context.queue, context.random, { rate: 1, wallOffsetMs: 0 }).clock);
  }

  get operations(): number {
    return this.history.operations().length;
  }

  start(): void {
    for (let i = 1; i <= this.#context.clients; i++) this.#run(`c${i}`);
  }

  /** No new operations; those under way end by themselves. */
  stop(): void {
    this.#isStopped = true;
  }

  /** An entry proposed with this context was applied where it was proposed. */
  onApplied(context: unknown): void {
    this.#finish(context as Call, { result: null });
  }

  onDropped(context: unknown, error: RheaError): void {
    this.#finish(context as Call, error.details.maybeApplied === true ? "open" : "failed");
  }

  #finish(call: Call, outcome: { readonly result: AppendListResult } | "failed" | "open"): void {
    if (call.isOver) return;
    call.isOver = true;
    this.waiting--;
    if (outcome === "failed") this.history.fail(call.id);
    else if (outcome !== "open") {
      this.completed++;
      this.history.complete(call.id, outcome.result);
    }
    this.#run(call.name);
  }

  #begin(name: string, op: AppendListOp): Call {
    const call: Call = { id: this.history.invoke(name, op), isOver: false, name };
    this.waiting++;
    this.#context.queue.plan(TIMEOUT_MS, () => this.#finish(call, "open"));
    return call;
  }

  #append(name: string, groupId: number, key: string): void {
    const leaders = this.#context.stores().filter((store) => store.leads(groupId));
    const at = this.#context.pickAny(leaders);
    const item = `${name}.${++this.#serial}`;
    const call = this.#begin(name, { kind: "append", key: `${groupId}/${key}`, item });
    const node = at?.host?.group(groupId);
    if (node === undefined) {
      this.#finish(call, "failed");
      return;
    }
    try {
      node.apply({ data: Buffer.from(`${key} ${item}`, "latin1"), context: call });
    } catch (error) {
      if (!(error instanceof RheaError)) throw error;
      this.#finish(call, "failed");
    }
  }

  #read(name: string, groupId: number, key: string): void {
    const call = this.#begin(name, { kind: "read", key: `${groupId}/${key}` });
    const able = this.#context.stores().filter((store) => store.machines.has(groupId));
    const leading = able.filter((store) => store.leads(groupId));
    const from = leading.length > 0 && this.#context.random.chance(0.6) ? leading : able;
    const at = this.#context.pickAny(from);
    const machine = at?.machines.get(groupId);
    const node = at?.host?.group(groupId);
    if (node === undefined || machine === undefined) {
      this.#finish(call, "failed");
      return;
    }
    node.readIndex().then(
      () => {
        // If the replica was destroyed or restarted meanwhile, the call is left to time out.
        if (at?.machines.get(groupId) === machine) this.#finish(call, { result: [...machine.read(key)] });
      },
      () => {
        this.#context.count("readRefused");
        this.#finish(call, "failed");
      },
    );
  }

  /** Sleeps, then makes one call. */
  #run(name: string): void {
    const { queue, random, groups, pauseMs, keysPerGroup, readRatio } = this.#context;
    queue.plan(random.fraction() * pauseMs, () => {
      if (this.#isStopped) return;
      const groupId = random.pick(groups);
      const key = `k${random.int(keysPerGroup)}`;
      if (random.chance(readRatio)) this.#read(name, groupId, key);
      else this.#append(name, groupId, key);
    });
  }
}
