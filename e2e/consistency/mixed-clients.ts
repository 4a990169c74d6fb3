/** Clients of two builds run transactions, scans and watches on the same keys. No call may fail. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import type { RheaClient, Watch } from "@rhea/client";
import { nodeClock } from "@rhea/common/env-node";
import {
  SNAPSHOT_COMMANDS,
  TRANSACTION_COMMANDS,
  TransactionWorkload,
  VERSION_COMMANDS,
  type TransactionCommand,
} from "@rhea/linearizability";
import { createRandom } from "@rhea/testkit";
import { until } from "../harness/process.js";

/** A transfer by procedure can fail for lack of funds. */
const COMMANDS = TRANSACTION_COMMANDS.filter((command) => command !== "executeTransfer");
const RANGE = { prefix: "t/" };
const PREFIXES = ["t/a", "t/b", "t/c", "t/d"];
export const MIXED_BOUNDARIES = ["t/b", "t/d"];
const PAUSE_MS = 40;
const WAIT_MS = 120_000;

export interface MixedClients {
  /** Resolves when each client has made more calls and scanned all regions. */
  untilProgress(): Promise<void>;
  /** The current build's client begins to use snapshots, versions and a cache. */
  useSnapshots(): Promise<void>;
  /** Ends the calls, and checks their history and what the watches saw. */
  judge(): Promise<void>;
}

/** Applies a watch's events to `rows`. Each event of a list must add exactly one element. */
async function follow(watch: Watch, rows: Map<string, string>): Promise<void> {
  for await (const event of watch) {
    const [key, value] = [String(event.key), event.value?.toString()];
    if (key.includes("/list/")) assert.equal(value?.replace(/,?\d+$/, ""), rows.get(key) ?? "", `watch of ${key}`);
    if (value === undefined) rows.delete(key);
    else rows.set(key, value);
  }
}

async function scanRows(client: RheaClient): Promise<Map<string, string>> {
  return new Map((await client.scan(RANGE)).map(({ key, value }) => [String(key), String(value)]));
}

/** The stores must have TRANSACTION_PROCEDURE. */
export async function startMixedClients(previous: RheaClient, current: RheaClient): Promise<MixedClients> {
  const random = createRandom(Number(process.env["RHEA_TEST_SEED"] ?? 1));
  const workload = new TransactionWorkload({ prefixes: PREFIXES, clock: nodeClock, choose: random.int });
  const state = { isOver: false, errors: [] as unknown[] };
  const onError = (error: unknown): void => void state.errors.push(error);
  const waitFor = async (what: string, isDone: () => boolean): Promise<void> => {
    await until(what, () => Promise.resolve(state.errors.length > 0 || isDone()), WAIT_MS);
    assert.ifError(state.errors[0]);
  };
  const open = async (name: string, client: RheaClient) => {
    const [watch, watched] = [await client.watch(RANGE), new Map<string, string>()];
    follow(watch, watched).catch(onError);
    return { name, client, watch, watched, calls: 0, commands: COMMANDS as readonly TransactionCommand[] };
  };
  const callers = [await open("previous", previous), await open("current", current)] as const;
  const [older, newer] = callers;
  await workload.openAccounts(older);
  const work = async (caller: typeof older): Promise<void> => {
    for (; !state.isOver; caller.calls++) {
      const { command, outcome } = await workload.call(caller, caller.commands);
      assert(outcome === "ok" || outcome === "checkFailed", `${command} of the ${caller.name} client: ${outcome}`);
      await sleep(random.int(PAUSE_MS));
    }
  };
  const working = callers.map((caller) => work(caller).catch(onError));
  return {
    async untilProgress() {
      for (const [caller, wanted] of callers.map((one) => [one, one.calls + 10] as const)) {
        const lists = [...caller.watched].filter(([key]) => key.includes("/list/"));
        const rows = await scanRows(caller.client);
        for (const [key, list] of lists) assert(rows.get(key)?.startsWith(list), `a scan lacks writes to ${key}`);
        await waitFor(`the ${caller.name} client makes calls`, () => caller.calls >= wanted);
      }
    },
    async useSnapshots() {
      await workload.openCache(newer);
      newer.commands = [...SNAPSHOT_COMMANDS, ...VERSION_COMMANDS, "atomicRead", "atomicTransfer"];
    },
    async judge() {
      state.isOver = true;
      await Promise.all(working);
      for (const { name, client, watch, watched } of callers) {
        await workload.readBack({ name, client });
        const rows = await scanRows(client);
        await waitFor(`the ${name} client's watch catches up`, () => isDeepStrictEqual(watched, rows));
        watch.close();
      }
      await until("the cache catches up", () => workload.areCachesCurrent(newer), WAIT_MS);
      assert.equal(workload.check(), undefined);
    },
  };
}
