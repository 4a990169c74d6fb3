/** Reference-counted partitions of the simulated network, so that healing one fault does not reopen a link that another still blocks. */
import type { SimNet } from "./sim-net.js";

/** A direction between two nodes. */
export type Link = readonly [from: string, to: string];

/** The blocked links of a simulation. */
export interface Walls {
  /** Blocks links, and returns an idempotent function that heals them. */
  raise(links: readonly Link[]): () => void;
  /** Blocks both directions between a node and the others. */
  raiseAround(node: string, others: readonly string[]): () => void;
  raze(): void;
  readonly isClear: boolean;
}

/** Starts with no link blocked. */
export function createWalls(net: SimNet): Walls {
  const holders = new Map<string, { readonly link: Link; count: number }>();
  let era = 0;

  const raise = (links: readonly Link[]): (() => void) => {
    const raisedIn = era;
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
      if (!isUp || raisedIn !== era) return;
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
    raise,
    raiseAround: (node, others) =>
      raise(
        others
          .filter((other) => other !== node)
          .flatMap((other): Link[] => [
            [node, other],
            [other, node],
          ]),
      ),
    raze: () => {
      era++;
      holders.clear();
      net.unblockAll();
    },
    get isClear() {
      return holders.size === 0;
    },
  };
}
