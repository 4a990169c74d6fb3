/** A network for tests that script its faults: every message takes the same time. */
import type { Net } from "@rhea/common";
import type { EventQueue } from "./event-queue.js";
import { createRandom } from "./random.js";
import { createSimNet, type SimNet } from "./sim-net.js";
import { hostOf } from "./sim-stream.js";

/** Wherever a node is named, one of its addresses will do. */
export class TestNet {
  readonly sim: SimNet;
  /** Counts stream messages by method and direction: `path from>to`. */
  readonly counts = new Map<string, number>();
  readonly #processes = new Map<string, ReturnType<SimNet["processNet"]>>();

  constructor(queue: EventQueue, delayMs: number) {
    this.sim = createSimNet(queue, createRandom(1), delayMs);
    this.sim.tap = (from, to, path) => {
      const where = `${path} ${from}>${to}`;
      this.counts.set(where, (this.counts.get(where) ?? 0) + 1);
    };
  }

  /** The net as `node` sees it. */
  of(node: string): Net {
    const process = this.#processes.getOrInsertComputed(hostOf(node), () => this.sim.processNet(hostOf(node)));
    return process.net;
  }

  /** Partitions two nodes from each other. */
  cut(a: string, b: string): void {
    this.sim.block(hostOf(a), hostOf(b));
    this.sim.block(hostOf(b), hostOf(a));
  }

  /** Separates a node from all of `others`. */
  isolate(node: string, others: readonly string[]): void {
    for (const other of others) if (other !== node) this.cut(node, other);
  }

  /** Heals all partitions and resets all streams, so blocked messages are lost. */
  heal(): void {
    this.sim.reset();
    this.sim.unblockAll();
  }

  /** Takes a node off the net, as a killed process is: connections are reset, new ones refused. */
  kill(node: string): void {
    this.#processes.get(hostOf(node))?.kill();
    this.#processes.delete(hostOf(node));
  }
}
