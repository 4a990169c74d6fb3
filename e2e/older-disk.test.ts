/**
 * Whole sites that restart, with an older disk among them, without PD, or without one store for good. Runs the built
 * programs.
 */
import assert from "node:assert/strict";
import { readFileSync, renameSync, rmSync, statSync } from "node:fs";
import type { RheaClient } from "@rhea/client";
import { connect } from "@rhea/client/env-node";
import { folderPerTest } from "@rhea/testkit";
import { launchMember, ready, stopAll } from "./harness/members.js";
import { pageOf } from "./harness/probes.js";
import { copyAtOneMoment, killAll, PROGRAMS, run, until, type Running } from "./harness/process.js";
import { untilHealthy } from "./smoke/fixture.js";

interface Part {
  readonly name: string;
  process: Running;
  address: string;
  status: string;
}

const KEYS = Array.from({ length: 50 }, (_, i) => String(i));

describe("a site whose stores all restart @long", function () {
  this.timeout(120_000);
  let pd: Part;
  let stores: Part[] = [];
  let client: RheaClient | undefined;

  /** Starts a part, after its first start where it was; resolves when it has said that it serves, or has ended. */
  const start = async (part: Part): Promise<void> => {
    const [role, flags] = part === pd ? (["pd", []] as const) : (["store", ["--pd", pd.address]] as const);
    part.process = launchMember(role, at(part.name), flags, part.address, part.status);
    Object.assign(part, await ready(part.process, 60_000).catch(() => undefined));
  };
  const kill = (...parts: readonly Part[]) => stopAll(parts, "SIGKILL");
  const reconnect = async (timeoutMs = 60_000): Promise<RheaClient> => {
    await client?.close();
    client = await connect({ pd: [pd.address], stores: stores.map(({ address }) => address), timeoutMs });
    return client;
  };
  const fill = async (prefix: string): Promise<void> => {
    const kv = await reconnect();
    await Promise.all(KEYS.map((key) => kv.put(`${prefix}/${key}`, prefix)));
  };
  const check = async (...prefixes: readonly string[]): Promise<void> => {
    const kv = await reconnect();
    for (const prefix of prefixes) {
      const values = await kv.multiGet(KEYS.map((key) => `${prefix}/${key}`));
      assert.deepEqual(values.map(String), Array(KEYS.length).fill(prefix));
    }
  };
  const readyPage = ({ status }: Part) => pageOf(status, "/readyz?verbose");
  const replicated = async () => untilHealthy((await reconnect()).admin, 3, 20_000);

  beforeEach(async () => {
    pd = { name: "pd" } as Part;
    stores = ["a", "b", "c"].map((name) => ({ name }) as Part);
    for (const part of [pd, ...stores]) await start(part);
    await fill("first");
    await replicated();
  });
  afterEach(async () => {
    await client?.close();
    client = undefined;
    await killAll();
  });
  const at = folderPerTest();

  /**
   * `a` with the disk that it had one start ago, or in the same life; `c` has missed what `a` and `b` have acknowledged
   * since. Nothing runs. Returns the next number.
   */
  async function bringBackOlderDisk(takenWhile: "down" | "running"): Promise<number> {
    const [a, b, c] = stores as [Part, Part, Part];
    if (takenWhile === "down") await kill(a);
    const restore = copyFiles(a);
    if (takenWhile === "down") await start(a);
    await replicated();
    await kill(c);
    await fill("acknowledged");
    const { end } = await (await reconnect()).getSequence("numbers", 100);
    // The others write down what they hear of a log every 3 s.
    if (takenWhile === "running") await new Promise((resolve) => setTimeout(resolve, 4_000));
    await client?.close();
    client = undefined;
    await kill(a, b, pd);
    restore();
    return end;
  }
  const expectRefusal = async ({ process }: Part): Promise<void> => {
    const { code, err } = await process.ended;
    assert.equal(code, 7, err);
    assert.match(err, /STALE_IDENTITY/);
  };

  const expectNewBeginning = async ({ process }: Part): Promise<void> => {
    await process.says(/aside: starting over/, 60_000);
    await process.says(/ ready: [^]* ready: /, 60_000);
  };

  it("lets stores whose disks are older begin anew by themselves, one after the other, and nothing is lost", async () => {
    for (let times = 0; times < 3; times++) {
      const next = await bringBackOlderDisk("down");
      await Promise.all([pd, ...stores].map(start));
      await expectNewBeginning(stores[0]!);
      await replicated();
      await check("first", "acknowledged");
      assert.equal((await (await reconnect()).getSequence("numbers", 1)).start, next);
      stores = [...stores.slice(1), ...stores.slice(0, 1)];
    }
  });

  for (const takenWhile of ["down", "running"] as const) {
    it(`never lets an older disk take part where an operator replaces stores (image taken while it was ${takenWhile})`, async () => {
      await (await reconnect()).admin.setClusterConfig({ repair: "operator" });
      const next = await bringBackOlderDisk(takenWhile);
      const [a, b, c] = stores as [Part, Part, Part];
      await Promise.all([start(pd), start(a), start(c), start(b)]);
      await expectRefusal(a);
      // As a kubelet does, whatever the exit code.
      for (let times = 0; times < 2; times++) {
        await start(a);
        await expectRefusal(a);
      }
      await check("first", "acknowledged");
      assert.equal((await (await reconnect()).getSequence("numbers", 1)).start, next);
    });
  }

  it("never lets an older disk take part, with PD away and the store that knows better late", async () => {
    const next = await bringBackOlderDisk("down");
    const [a, b, c] = stores as [Part, Part, Part];
    await Promise.all([start(a), start(c)]);
    await assert.rejects(reconnect(3_000).then((kv) => kv.put("lost", "x", { timeoutMs: 3_000 })));
    await start(b);
    await a.process.says(/this disk is stale: waiting/);
    assert.match(await readyPage(a), /starts over as soon as its data is no longer needed: PD: /);
    await start(pd);
    await expectNewBeginning(a);
    await check("first", "acknowledged");
    assert.equal((await (await reconnect()).getSequence("numbers", 1)).start, next);
  });

  /** Copies a store's files, of one moment. The result puts them back. */
  function copyFiles(store: Part): () => void {
    copyAtOneMoment(at(store.name), at("copy"), (signal) => store.process.kill(signal));
    return () => {
      rmSync(at(store.name), { recursive: true });
      renameSync(at("copy"), at(store.name));
    };
  }

  it("comes back by itself where the only witness of a store is an older disk that PD refuses", async () => {
    const [a, b, c] = stores as [Part, Part, Part];
    const restore = copyFiles(a);
    await kill(a);
    await start(a);
    await replicated();
    await kill(c, pd);
    await fill("acknowledged");
    const book = at(b.name, "log/lives.json");
    await until("B has one witness", async () => /witnesses..:\[\d+\]/.exec(readFileSync(book, "utf8")) ?? undefined);
    await kill(a, b);
    restore();
    await Promise.all([pd, a].map(start));
    await a.process.says(/this disk is stale: waiting/, 60_000);
    await Promise.all([b, c].map(start));
    await check("first", "acknowledged");
  });

  it("loses nothing to a running disk that was copied just after PD and another store had died (skipped where files have no creation time)", async function () {
    if (statSync(at()).birthtimeMs === 0 || statSync("/proc/self").birthtimeMs !== 0) this.skip();
    const [a, b, c] = stores as [Part, Part, Part];
    await kill(c, pd);
    const restore = copyFiles(a);
    await fill("acknowledged");
    await kill(a, b);
    restore();
    await Promise.all([pd, a, c].map(start));
    await a.process.says(/its files are copies, so start all of these stores/);
    await assert.rejects(reconnect(3_000).then((kv) => kv.put("forked", "x", { timeoutMs: 3_000 })));
    await start(b);
    await check("first", "acknowledged");
  });

  it("comes back by itself, with PD, after a power cut that one store did not survive", async () => {
    await kill(pd, ...stores);
    await Promise.all([pd, ...stores.slice(1)].map(start));
    await fill("second");
    await check("first", "second");
  });

  it("finds the log of an older disk no longer, however often it is started", async () => {
    await bringBackOlderDisk("running");
    const [a, b] = stores as [Part, Part, Part];
    await start(b);
    const ends: string[] = [];
    for (let times = 0; times < 3; times++) {
      await start(a);
      await a.process.says(/this disk is stale: waiting/, 60_000);
      ends.push(/ends before frame (\d+)/.exec(await readyPage(a))?.[1] ?? assert.fail("not refused by its log"));
      await kill(a);
    }
    assert.deepEqual(ends, Array(3).fill(ends[0]));
  });

  it("takes the newest disk after inactive boots that PD has heard of", async () => {
    const [a, b] = stores as [Part, Part, Part];
    await kill(...stores);
    for (let times = 0; times < 2; times++) {
      await start(a);
      await a.process.says(/groups are held until this disk/, 60_000);
      await a.process.stop("SIGTERM");
    }
    await Promise.all([start(a), start(b)]);
    await check("first");
  });

  it("comes back by itself without PD", async () => {
    await kill(pd, ...stores);
    await Promise.all(stores.map(start));
    const beganMs = performance.now();
    await fill("second");
    const tookMs = performance.now() - beganMs;
    assert.ok(tookMs < 20_000, `writes after ${tookMs} ms`);
    await check("first", "second");
  });

  it("waits for PD or a person where one store is gone too, and says for whom", async () => {
    const [a, b, c] = stores as [Part, Part, Part];
    await kill(pd, ...stores);
    await Promise.all([start(a), start(b)]);
    await a.process.says(/groups are held until this disk.*end-wait/);
    assert.match(await readyPage(a), /1 regions wait for PD or stores \d+ to confirm that this disk is current/);
    await assert.rejects(reconnect(2_000).then((kv) => kv.put("early", "x", { timeoutMs: 2_000 })));
    for (const { address } of [a, b]) {
      const typed = await run(PROGRAMS.rheactl, ["--pd", pd.address, "end-wait", address], { input: "77\n" });
      assert.equal(typed.code, 2, typed.err);
      const id = /Type the store's id \((\d+)\)/.exec(typed.err)?.[1] ?? "";
      const ended = await run(PROGRAMS.rheactl, ["--pd", pd.address, "end-wait", address], { input: `${id}\n` });
      assert.equal(ended.code, 0, ended.err);
    }
    await fill("second");
    await start(c);
    await start(pd);
    await replicated();
    await check("first", "second");
  });
});
