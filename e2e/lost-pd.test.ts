/**
 * All data of the placement driver are lost under real processes: no key is ever away, and one command brings
 * everything back. Runs the built programs.
 */
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import type { Admin, RheaClient } from "@rhea/client";
import { connect, connectAdmin } from "@rhea/client/env-node";
import { folderPerTest } from "@rhea/testkit";
import { launchMember, ready, stopAll, type Member } from "./harness/members.js";
import { killAll, PROGRAMS, run, until } from "./harness/process.js";

const KEYS = 12_000;
const REGIONS = 8;
const keyOf = (i: number): string => `k${String(i).padStart(5, "0")}`;

describe("a placement driver that lost all of its data @long", function () {
  this.timeout(300_000);
  let pds: Member[] = [];
  let stores: Member[] = [];
  let admin: Admin | undefined;
  let client: RheaClient | undefined;

  const start = (role: "pd" | "store", name: string, flags: readonly string[], address?: string) =>
    ready(launchMember(role, at(name), ["--cluster-id", "77", ...flags], address), 60_000);
  const startPds = async (count: number, addresses: readonly string[] = []): Promise<Member[]> => {
    const first = await start("pd", "pd-0", [], addresses[0]);
    const join = (i: number) => start("pd", `pd-${i}`, ["--join", first.address], addresses[i]);
    const all = [first, ...(await Promise.all(Array.from({ length: count - 1 }, (_, i) => join(i + 1))))];
    for (const { id } of all) assert.equal(id, 77);
    return all;
  };
  const pdAddresses = () => pds.map(({ address }) => address);
  const startStore = (name: string, address?: string) => start("store", name, ["--pd", pdAddresses().join()], address);
  const rheactl = (...args: readonly string[]) =>
    run(PROGRAMS.rheactl, ["--pd", pdAddresses().join(), ...args], { timeoutMs: 60_000 });
  const calls = (): Admin => (admin ??= connectAdmin({ pd: pdAddresses() }));
  /** A client that has never met the cluster: it knows nothing but PD. */
  const assertAllKeys = async (): Promise<void> => {
    const fresh = await connect({ pd: pdAddresses(), timeoutMs: 30_000 });
    let count = 0;
    for await (const { key, value } of fresh.iterator()) {
      assert.equal(value.toString(), `v${key.toString()}`);
      count++;
    }
    await fresh.close();
    assert.equal(count, KEYS);
  };
  const healthy = (regions: number) =>
    until(
      `${regions} healthy regions`,
      async () => {
        const { health } = await calls().regions({ withHealth: true });
        return health.length === regions && health.every((one) => one.fullyReplicated) ? health : undefined;
      },
      120_000,
    );

  const prepare = async (pdCount: number): Promise<void> => {
    pds = await startPds(pdCount);
    stores = await Promise.all(["a", "b", "c"].map((name) => startStore(name)));
    client = await connect({ pd: pdAddresses(), timeoutMs: 30_000 });
    for (let from = 0; from < KEYS; from += 1_000) {
      const keys = Array.from({ length: 1_000 }, (_, i) => keyOf(from + i));
      await client.putAll(keys.map((key) => ({ key, value: `v${key}` })));
    }
    await healthy(1); // what PD makes up at the beginning changes the members, and ends a split that was planned before
    for (let i = 1; i < REGIONS; i++) {
      const key = keyOf((i * KEYS) / REGIONS);
      const { code, err } = await rheactl("--timeout", "30s", "split", "--key", key);
      assert.equal(code, 0, err);
    }
    await healthy(REGIONS);
  };
  /** PD is a new one at the old addresses. */
  const wipePds = async (): Promise<void> => {
    for (const { name } of pds) rmSync(at(name), { recursive: true });
    pds = await startPds(pds.length, pdAddresses());
    admin?.close();
    admin = undefined;
  };

  afterEach(async () => {
    await client?.close();
    admin?.close();
    [client, admin] = [undefined, undefined];
    await killAll();
  });
  const at = folderPerTest();

  const assertLost = async (): Promise<void> => {
    const info = await until("PD notices", async () => {
      const { loss } = await calls().clusterInfo();
      return loss ?? undefined;
    });
    assert.equal(info.rebuiltAt, 0);
    const { code, err } = await rheactl("regions");
    assert.equal(code, 1);
    assert.match(err, /PD_RECORDS_LOST.*run rheactl pd rebuild/);
    assert.match((await rheactl("cluster")).out, /records +lost: .*rheactl pd rebuild/);
  };
  const assertWorksAgain = async (): Promise<void> => {
    await healthy(REGIONS);
    await assertAllKeys();
    const split = await rheactl("--timeout", "30s", "split", "--key", keyOf(77));
    assert.equal(split.code, 0, split.err);
    const [region] = (await calls().regions()).routes;
    const target = region?.region?.peers.find(({ storeId }) => storeId !== region.leader?.storeId)?.storeId ?? 0;
    // PD scatters the pieces of the split, and a new leader has yet to hear of its peers.
    const moved = await until("a peer that may lead", async () => {
      const ended = await rheactl("transfer-leader", String(region?.region?.regionId), String(target));
      return /is down or pending/.test(ended.err) ? undefined : ended;
    });
    assert.equal(moved.code, 0, moved.err);
    stores.push(await startStore("d"));
    const isFilled = async () =>
      (await calls().stores()).some(({ store, regionCount }) => store?.name === "d" && regionCount > 1);
    await until("regions on the new store", isFilled, 120_000);
    await healthy(REGIONS + 1);
    await assertAllKeys();
  };

  for (const count of [1, 3]) {
    it(`${count} members: wiped while the stores run, which serve all the while`, async () => {
      await prepare(count);
      await stopAll(pds, "SIGKILL");
      await wipePds();
      await assertLost();
      await assertAllKeys();
      await client?.put(keyOf(5), `v${keyOf(5)}`);
      const refused = await rheactl("pd", "rebuild");
      assert.deepEqual([refused.code, /not confirmed/.test(refused.err)], [130, true], refused.err);
      assert.match(refused.out, /8 regions have a leader; every key is covered/);
      const [one, other] = await Promise.all([rheactl("pd", "rebuild", "--yes"), rheactl("pd", "rebuild", "--yes")]);
      assert.ok(
        [one, other].some(({ code }) => code === 0),
        one.err + other.err,
      );
      assert.match((await rheactl("pd", "rebuild", "--yes")).err, /OPERATION_REFUSED: PD has its records/);
      await assertWorksAgain();
    });

    it(`${count} members: everything stopped, PD wiped, all started`, async () => {
      await prepare(count);
      await stopAll([...stores, ...pds], "SIGKILL");
      await wipePds();
      stores = await Promise.all(stores.map(({ name, address }) => startStore(name, address)));
      await assertLost();
      await assertAllKeys();
      const { code, err, out } = await rheactl("pd", "rebuild", "--yes");
      assert.equal(code, 0, err + out);
      await assertWorksAgain();
    });
  }
});
