/**
 * Counters with one writer each, incremented by compareAndPut, which must always succeed. A write that is lost,
 * duplicated or applied in the wrong region shows at once, without a linearizability search.
 */
import type { RheaClient } from "@rhea/client";
import { connect } from "@rhea/client/env-node";

export interface Counters {
  /** The key of one of them. */
  keyOf(index: number): string;
  /** Ends the counting; says which answers were wrong and which counters do not stand where they should. */
  judge(): Promise<{ readonly calls: number; readonly wrong: readonly string[] }>;
}

const PAUSE_MS = 2;

/** Starts `count` counters. Their client is so impatient that many calls are sent twice. */
export async function startCounters(pd: readonly string[], count: number): Promise<Counters> {
  const client = await connect({ pd, timeoutMs: 60_000, attemptTimeoutMs: 70 });
  const keyOf = (index: number) => `k/${String(index).padStart(4, "0")}`;
  const wrong: string[] = [];
  let calls = 0;
  let isOver = false;
  const countUp = async (key: string): Promise<number> => {
    let last = 0;
    await client.put(key, "0");
    while (!isOver) {
      const wasApplied = await client.compareAndPut(key, String(last), String(last + 1));
      calls++;
      if (wasApplied) {
        last++;
      } else {
        const found = await numberAt(client, key);
        wrong.push(`${key}: ${last} was acknowledged, its only writer finds ${found}`);
        last = found;
      }
      await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
    }
    return last;
  };
  const counting = Array.from({ length: count }, (_, index) => countUp(keyOf(index)));
  return {
    keyOf,
    async judge() {
      isOver = true;
      const ends = await Promise.all(counting);
      for (const [index, end] of ends.entries()) {
        const found = await numberAt(client, keyOf(index));
        if (found !== end) wrong.push(`${keyOf(index)}: ${end} was acknowledged last, ${found} stands there`);
      }
      await client.close();
      return { calls, wrong };
    },
  };
}

async function numberAt(client: RheaClient, key: string): Promise<number> {
  return Number((await client.get(key))?.toString());
}
