/**
 * Who serves when processes stop, hang, start again or run short of disk space: real stores under the built programs.
 * Times are generous, as machines are busy; what must not happen is counted.
 */
import assert from "node:assert/strict";
import { statfsSync } from "node:fs";
import type { RegionRoute, RheaClient } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import { folderPerSuite } from "@rhea/testkit";
import { setBoundary } from "./harness/boundaries.js";
import { freeAddresses } from "./harness/hand-cluster.js";
import { launchMember, ready, stopAll, type Member } from "./harness/members.js";
import { killAll, until } from "./harness/process.js";
import { untilHealthy } from "./smoke/fixture.js";

const REGIONS = 4;
/** For a call while a leader is replaced; on a quiet machine that takes a second. */
const WAIT_LIMIT_MS = 30_000;
const keyOf = (region: number): string => `k${region}`;

describe("stores that stop, hang or fill up", function () {
  this.timeout(180_000);
  let pd: Member;
  let stores: Member[] = [];
  const folder = folderPerSuite();
  let kv: RheaClient | undefined;

  const client = (): RheaClient => {
    assert.ok(kv !== undefined);
    return kv;
  };
  /** A store has the same address in every life of it. */
  const start = ({ name, address }: { name: string; address?: string }, reserveBytes = 0): Promise<Member> => {
    const flags = ["--pd", pd.address, "--disk.reserve-bytes", String(reserveBytes)];
    return ready(launchMember("store", folder(name), flags, address), WAIT_LIMIT_MS);
  };
  const routes = async (): Promise<readonly RegionRoute[]> => (await client().admin.regions()).routes;
  const writeAll = (value: string) =>
    Promise.all(
      Array.from({ length: REGIONS }, (_, region) => client().put(keyOf(region), value, { timeoutMs: WAIT_LIMIT_MS })),
    );
  const leaderships = (store: Member): number => store.process.said().split("becameLeader {").length - 1;
  /** Every region has three replicas, and PD knows its leader. */
  const whole = async () => {
    await untilHealthy(client().admin, 3, 60_000);
    await until("PD knows all leaders", async () => (await routes()).every(({ leader }) => leader?.storeId), 60_000);
  };

  before(async () => {
    pd = await ready(launchMember("pd", folder("pd-0"), []), WAIT_LIMIT_MS);
    // A port that the system has chosen may go to any connection while its store is away.
    for (const [i, address] of (await freeAddresses(3)).entries())
      stores.push(await start({ name: `s-${i}`, address }));
    kv = await connect({ pd: [pd.address], timeoutMs: WAIT_LIMIT_MS });
    await whole();
    for (let region = 1; region < REGIONS; region++) await setBoundary(client().admin, keyOf(region), true);
    await whole();
    await writeAll("first");
  });
  after(async () => {
    await kv?.close();
    await killAll();
  });

  it("are served by others while a leader hangs", async () => {
    const [first] = await routes();
    const hanging = stores.find(({ id }) => id === first?.leader?.storeId);
    assert.ok(hanging !== undefined);
    hanging.process.kill("SIGSTOP");
    try {
      await writeAll("while it hangs");
    } finally {
      hanging.process.kill("SIGCONT");
    }
    assert.equal((await client().get(keyOf(0)))?.toString(), "while it hangs");
  });

  it("do not pass leaderships around when all are told to stop, and go on when all start again", async () => {
    for (const signal of ["SIGTERM", "SIGKILL"] as const) {
      await whole();
      const before = stores.reduce((sum, store) => sum + leaderships(store), 0);
      for (const code of await stopAll(stores, signal)) assert.equal(code, signal === "SIGTERM" ? 0 : signal);
      const moves = stores.reduce((sum, store) => sum + leaderships(store), 0) - before;
      // Signals do not arrive at one moment: each region may move once to a store that has not got its own yet, and
      // once more.
      assert.ok(moves <= 2 * REGIONS, `${moves} leaderships began while all stores stopped`);
      stores = await Promise.all(stores.map((store) => start(store)));
      await writeAll(`after ${signal}`);
    }
  });

  it("lead nothing while they are short of disk space, and take no writes away", async () => {
    await whole();
    const { bavail, bsize } = statfsSync(folder());
    const restart = async (reserveBytes: number) => {
      const [first] = stores as [Member];
      await first.process.stop("SIGTERM");
      return (stores[0] = await start(first, reserveBytes));
    };
    const full = await restart(2 * bavail * bsize);
    await full.process.says(/short of disk space/, WAIT_LIMIT_MS);
    await whole();
    for (const route of await routes()) {
      const regionId = route.region?.regionId ?? 0;
      const asked = client().admin.addOperation({ kind: "transfer-leader", regionId, storeId: full.id });
      await asked.catch(() => undefined); // PD may know better already
    }
    await writeAll("with one full");
    await until("the full store leads nothing", async () =>
      (await routes()).every(({ leader }) => leader?.storeId !== full.id),
    );
    await restart(0);
  });
});
