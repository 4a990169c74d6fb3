/** A directed graph with labelled edges, in which the list-append checker looks for a cycle. */

export interface Edge {
  readonly from: number;
  readonly to: number;
  readonly label: string;
}

export class Graph {
  readonly #outgoing = new Map<number, Edge[]>();

  add(from: number, to: number, label: string): void {
    this.#outgoing.getOrInsert(from, []).push({ from, to, label });
  }

  /** Returns the edges of a cycle in order, or none. Takes linear time, and does not recurse. */
  findCycle(): Edge[] {
    const states = new Map<number, "onPath" | "done">();
    for (const root of this.#outgoing.keys()) {
      const path = states.has(root) ? [] : [{ node: root, nextEdge: 0 }];
      for (let top = path.at(-1); top !== undefined; top = path.at(-1)) {
        const edge = this.#outgoing.get(top.node)?.[top.nextEdge++];
        states.set(top.node, edge === undefined ? "done" : "onPath");
        if (edge === undefined) path.pop();
        else if (states.get(edge.to) === "onPath") return this.#shortestCycleThrough(edge.to);
        else if (!states.has(edge.to)) path.push({ node: edge.to, nextEdge: 0 });
      }
    }
    return [];
  }

  #shortestCycleThrough(start: number): Edge[] {
    const reachedBy = new Map<number, Edge>();
    const queue = [start];
    for (const node of queue) {
      for (const edge of this.#outgoing.get(node) ?? []) {
        if (reachedBy.has(edge.to)) continue;
        reachedBy.set(edge.to, edge);
        queue.push(edge.to);
      }
    }
    const cycle: Edge[] = [];
    for (let edge = reachedBy.get(start); edge !== undefined; edge = reachedBy.get(edge.from)) {
      cycle.push(edge);
      if (edge.from === start) break;
    }
    return cycle.reverse();
  }
}
