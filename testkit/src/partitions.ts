/**
 * Reference-counted partitions of the simulated network, so that healing one fault does not reopen a link that another
 * still blocks.
 */
import type { SimNet } from "./sim-net.js";

/** A direction between two nodes. */
export type Link = readonly [from: string, to: string];

/** The blocked links of a simulation. */
export interface Partitions {
  /** Blocks links, and returns an idempotent function that heals them. */
  block(links: readonly Link[]): () => void;
  /** Blocks both directions between a node and the others. */
  isolate(node: string, others: readonly string[]): () => void;
  healAll(): void;
  readonly isClear: boolean;
}

/**
 * Starts with no link blocked. Block links only through the result, because it does not count direct calls of
 * `net.block`.
 */
export function createPartitions(net: SimNet): Partitions {
  const holders = new Map<string, { readonly link: Link; count: number }>();
  // `healAll` increments this, so that the late end of an earlier fault cannot release the links of a later one.
  let generation = 0;

  const block = (links: readonly Link[]): (() => void) => {
    const blockedIn = generation;
    for (const link of links) {
      const [from, to] = link;
      const held = holders.get(`${from}>${to}`);
      if (held !== undefined) held.count++;
      else {
        holders.set(`${from}>${to}`, { link, count: 1 });
        net.block(from, to);
      }
    }
    let isUp = true;
    return () => {
      if (!isUp || blockedIn !== generation) return;
      isUp = false;
      for (const [from, to] of links) {
        const held = holders.get(`${from}>${to}`);
        if (held === undefined || --held.count > 0) continue;
        holders.delete(`${from}>${to}`);
        net.unblock(from, to);
      }
    };
  };

  return {
    block,
    isolate: (node, others) =>
      block(
        others
          .filter((other) => other !== node)
          .flatMap((other): Link[] => [
            [node, other],
            [other, node],
          ]),
      ),
    healAll: () => {
      generation++;
      holders.clear();
      net.unblockAll();
    },
    get isClear() {
      return holders.size === 0;
    },
  };
}
