/** Clients of a raft world: append to lists and read them, wherever they find somebody who takes the call. */
import { RheaError } from "@rhea/common";
import type { AppendListOp, AppendListResult, History } from "@rhea/history";
import type { EventQueue, SimRandom } from "@rhea/testkit";
import type { RaftProcess } from "./raft-process.js";

export interface ClientSetting {
  readonly queue: EventQueue;
  readonly random: SimRandom;
  readonly history: History<AppendListOp, AppendListResult>;
  readonly groups: readonly number[];
  readonly clients: number;
  readonly keysPerGroup: number;
  /** Virtual ms between two operations of one client, at most. */
  readonly pauseMs: number;
  readonly readRatio: number;
  stores(): readonly RaftProcess[];
  mark(name: string): void;
}

/** After this a client gives an operation up; its outcome stays open. */
const TIMEOUT_MS = 700;

interface Call {
  readonly id: number;
  isOver: boolean;
  readonly end: () => void;
}

export class RaftClients {
  readonly #setting: ClientSetting;
  #isStopped = true;
  #completed = 0;
  #waiting = 0;
  #serial = 0;

  constructor(setting: ClientSetting) {
    this.#setting = setting;
  }

  start(): void {
    if (!this.#isStopped) return;
    this.#isStopped = false;
    for (let i = 1; i <= this.#setting.clients; i++) this.#run(`c${i}`);
  }

  /** No new operations; those under way end by themselves. */
  stop(): void {
    this.#isStopped = true;
  }

  get completed(): number {
    return this.#completed;
  }

  /** Clients that wait for an answer. */
  get waiting(): number {
    return this.#waiting;
  }

  /** An entry proposed with this context was applied where it was proposed. */
  onAnswer(context: unknown): void {
    this.#finish(context as Call, { result: null });
  }

  onDropped(context: unknown, error: RheaError): void {
    this.#finish(context as Call, error.details.maybeApplied === true ? "open" : "failed");
  }

  #finish(call: Call, outcome: { readonly result: AppendListResult } | "failed" | "open"): void {
    if (call.isOver) return;
    call.isOver = true;
    this.#waiting--;
    if (outcome === "failed") this.#setting.history.fail(call.id);
    else if (outcome !== "open") {
      this.#completed++;
      this.#setting.history.complete(call.id, outcome.result);
    }
    call.end();
  }

  #begin(name: string, op: AppendListOp, end: () => void): Call {
    const call: Call = { id: this.#setting.history.invoke(name, op), isOver: false, end };
    this.#waiting++;
    this.#setting.queue.plan(TIMEOUT_MS, () => this.#finish(call, "open"));
    return call;
  }

  #append(name: string, groupId: number, key: string, end: () => void): void {
    const leaders = this.#setting.stores().filter((store) => store.host?.group(groupId)?.isLeader === true);
    const at = leaders.length === 0 ? undefined : this.#setting.random.pick(leaders);
    const item = `${name}.${++this.#serial}`;
    const call = this.#begin(name, { kind: "append", key: `${groupId}/${key}`, item }, end);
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

  #read(name: string, groupId: number, key: string, end: () => void): void {
    const call = this.#begin(name, { kind: "read", key: `${groupId}/${key}` }, end);
    const able = this.#setting.stores().filter((store) => store.machines.has(groupId));
    const leading = able.filter((store) => store.host?.group(groupId)?.isLeader === true);
    const from = leading.length > 0 && this.#setting.random.chance(0.6) ? leading : able;
    const at = from.length === 0 ? undefined : this.#setting.random.pick(from);
    const machine = at?.machines.get(groupId);
    const node = at?.host?.group(groupId);
    if (node === undefined || machine === undefined) {
      this.#finish(call, "failed");
      return;
    }
    node.readIndex().then(
      () => {
        if (at?.machines.get(groupId) === machine) this.#finish(call, { result: [...machine.read(key)] });
      },
      () => {
        this.#setting.mark("readRefused");
        this.#finish(call, "failed");
      },
    );
  }

  #run(name: string): void {
    const { queue, random, groups } = this.#setting;
    const again = (): void => {
      queue.plan(random.fraction() * this.#setting.pauseMs, () => {
        if (this.#isStopped) return;
        const groupId = random.pick(groups);
        const key = `k${random.int(this.#setting.keysPerGroup)}`;
        if (random.chance(this.#setting.readRatio)) this.#read(name, groupId, key, again);
        else this.#append(name, groupId, key, again);
      });
    };
    again();
  }
}
