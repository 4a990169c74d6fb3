/** Atomic watches and a cache under splits, merges, moves and crashes. `WORLDS=n` runs that many seeds. */
import assert from "node:assert/strict";
import { createClient, type RheaClient } from "@rhea/client";
import { sleep } from "@rhea/common";
import { createProcessTime } from "@rhea/testkit";
import { CAMPAIGN_TIMEOUT_MS } from "../env-node/campaign-process.js";
import { regionsOf } from "../merges/merge-context.js";
import { ADMIN_FAULTS } from "../world/admin-faults.js";
import { createSimContext } from "../world/context.js";
import { startSmallCluster, type SmallCluster } from "../world/small-cluster.js";
import { STORE_FAULTS } from "../world/store-faults.js";

const RAFT = { tickMs: 50, electionTicks: 5, heartbeatTicks: 2, maxMessageBytes: 1 << 16 };
/** The first and the last key are not watched. */
const KEYS = ["a", "b", "c", "d", "e", "f"];
const RANGE = { start: "b", end: "f" };
const WATCHED = KEYS.slice(1, -1);
const SEEDS = Number(process.env["WORLDS"] ?? 3);

const textOf = (get: (key: string) => Buffer | string | undefined): string =>
  WATCHED.map((key) => String(get(key) ?? "")).join();

function split(cluster: SmallCluster): void {
  const splitKey = cluster.random.pick(KEYS.slice(1));
  const regionId = regionsOf(cluster).findLast(({ start }) => start < splitKey)?.regionId ?? 1;
  cluster.admin.addOperation({ kind: "split", regionId, splitKey }).catch(() => cluster.count("splitRefused"));
}

const FAULTS = { ...ADMIN_FAULTS, ...STORE_FAULTS, split };
const WEIGHTED_FAULTS = [
  ...["split", "split", "split", "merge", "merge", "merge", "merge"],
  ...["transfer", "transfer", "move", "crash"],
] as const;

/** Reports the state after each batch, and resumes from its position after every fifth. */
async function follow(client: RheaClient, position: string, onState: (state: string) => void): Promise<never> {
  const state = new Map<string, string>();
  for (let from = position, batches = 0; ;) {
    const watch = await client.watch({ from, atomic: true });
    for await (const events of watch.batches()) {
      const runs = events.map(({ value }) => String(value)).filter((value, at, all) => value !== all[at - 1]);
      assert.equal(new Set(runs).size, runs.length, `transactions are interleaved: ${runs.join()}`);
      for (const { key, value } of events) {
        assert.ok(Number(value) > Number(state.get(String(key)) ?? 0), "an event is repeated or out of order");
        state.set(String(key), String(value));
      }
      onState(textOf((key) => state.get(key)));
      if (++batches % 5 === 0) break;
    }
    from = watch.position;
  }
}

/** There is one writer, so every state that ever existed is known. Returns how many merges it saw. */
async function runWorld(seed: number): Promise<number> {
  const cluster = await startSmallCluster(createSimContext(seed), { storeCount: 4, raft: RAFT });
  const { queue, random, net, pd, until } = cluster;
  const time = createProcessTime(queue, random, { rate: 1, wallOffsetMs: 0 });
  const client = createClient(
    { pd, timeoutMs: 60_000, attemptTimeoutMs: 500 },
    { ...time, net: net.processNet("c", time).net, rng: random },
  );
  const states: string[] = [];
  const seen = { watch: [] as string[], cache: [] as string[] };
  const errors: unknown[] = [];
  const onError = (error: unknown) => errors.push(error);
  const endMs = queue.nowMs + 8_000;
  const write = async (): Promise<void> => {
    const onChange = () => seen.cache.push(textOf((key) => cache.get(key)));
    const cache = await client.cache({ ...RANGE, onChange: () => void onChange(), onError });
    const first = await client.watch({ range: RANGE, atomic: true });
    first.close();
    follow(client, first.position, (state) => seen.watch.push(state)).catch(onError);
    const model = new Map<string, string>();
    for (let serial = 1; queue.nowMs < endMs; serial++) {
      const transaction = client.atomic();
      for (const key of new Set(
        [random.pick(WATCHED), random.pick(KEYS), random.pick(KEYS)].slice(0, 1 + random.int(3)),
      )) {
        transaction.put(key, `${serial}`);
        model.set(key, `${serial}`);
      }
      states.push(textOf((key) => model.get(key)));
      await transaction.commit();
      if (random.chance(0.3)) await sleep(time.scheduler, random.int(100));
    }
  };
  write().catch(onError);
  let merges = 0;
  while (queue.nowMs < endMs) {
    const before = regionsOf(cluster);
    await queue.runUntil(queue.nowMs + random.between(50, 400));
    merges += Number(
      regionsOf(cluster).some(({ start, end }) =>
        before.some((old) => start < old.start && (end === "" || old.start < end)),
      ),
    );
    FAULTS[random.pick(WEIGHTED_FAULTS)](cluster);
  }
  cluster.heal();
  const isCurrent = (list: string[]): boolean => list.at(-1) === states.at(-1);
  await until("readers did not catch up", () =>
    errors.length > 0 || Object.values(seen).every(isCurrent) ? "" : "behind",
  );
  assert.deepEqual(errors, [], `seed ${seed}`);
  for (const [name, list] of Object.entries(seen))
    assert.deepEqual(
      list,
      states.filter((state) => list.includes(state)),
      `seed ${seed}: the ${name} showed a state that never existed`,
    );
  const { failure } = await cluster.end({
    operations: states.length,
    completed: states.length,
    close: () => client.close(),
  });
  assert.equal(failure, undefined, `seed ${seed}: ${failure ?? ""}`);
  return merges;
}

describe("atomic watch worlds", function () {
  this.timeout(CAMPAIGN_TIMEOUT_MS);

  it("show only states that existed, in order", async () => {
    let merges = 0;
    for (let seed = 1; seed <= SEEDS; seed++) merges += await runWorld(seed);
    assert.ok(merges > 0, "no regions merged");
  });
});
