/** The same programs with the same assertions, however their keys are divided into regions. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import type { RheaClient } from "@rhea/client";
import { embed } from "@rhea/embedded";
import { createRandom, folderPerSuite } from "@rhea/testkit";
import { regionsOf, setBoundary } from "../harness/boundaries.js";
import { HandCluster } from "../harness/hand-cluster.js";
import { APPLICATIONS, type Program, type Step } from "./programs.js";

const MIN_ROUNDS = 10;
/** Between a worker's steps. It bounds the CPU time. */
const MAX_PAUSE_MS = 40;

/** `reshape` is repeated for as long as the program's workers run, and they run until it has finished. */
async function runProgram(
  { run, maxReshapes = Infinity }: Program,
  kv: RheaClient,
  reshape?: () => Promise<void>,
): Promise<void> {
  const random = createRandom(Number(process.env["RHEA_TEST_SEED"] ?? 1));
  const repeat = async (...steps: Step[]): Promise<void> => {
    const state = { unfinished: steps.length, isReshaping: true, errors: [] as unknown[] };
    const work = async (step: Step): Promise<void> => {
      for (let round = 1; state.errors.length === 0 && (state.unfinished > 0 || state.isReshaping); round++) {
        await step(round);
        if (round === MIN_ROUNDS) state.unfinished--;
        await sleep(random.int(MAX_PAUSE_MS));
      }
    };
    const keepReshaping = async (): Promise<void> => {
      for (let count = 0; reshape && count < maxReshapes && state.errors.length === 0 && state.unfinished > 0; count++)
        await reshape();
      state.isReshaping = false;
    };
    const tasks = [...steps.map(work), keepReshaping()];
    await Promise.all(tasks.map((task) => task.catch((error: unknown) => state.errors.push(error))));
    assert.ifError(state.errors[0]);
  };
  await kv.deleteRange({ all: true });
  await run({ kv, choose: random.int, repeat });
}

describe("applications @long", function () {
  this.timeout(240_000);
  const folder = folderPerSuite();

  describe("on a cluster", () => {
    let cluster: HandCluster;
    let kv: RheaClient;

    before(async () => {
      cluster = new HandCluster(folder(), "apps", 1);
      kv = await cluster.open();
    });
    after(() => cluster.close());

    // A failed test can leave boundaries behind.
    beforeEach(async () => {
      for (const { start } of (await regionsOf(kv.admin)).slice(1)) await setBoundary(kv.admin, start, false);
    });

    for (const program of APPLICATIONS) {
      it(`in one region, ${program.title}`, () => runProgram(program, kv));

      it(`under constant splits and merges, ${program.title}`, () =>
        runProgram(program, kv, async () => {
          for (const isWanted of [true, false])
            for (const key of program.boundaries) await setBoundary(kv.admin, key, isWanted);
        }));
    }
  });

  describe("on an embedded node", () => {
    let kv: RheaClient;

    before(async () => {
      kv = await embed({
        storeEngineOptions: { rocksDBOptions: { dbPath: folder("embedded") }, serverAddress: { port: 0 } },
        splitKeys: APPLICATIONS.flatMap(({ boundaries }) => boundaries),
        logLevel: "error",
        client: { timeoutMs: 30_000 },
      });
    });
    after(() => kv.close());

    for (const program of APPLICATIONS) it(`in three regions, ${program.title}`, () => runProgram(program, kv));
  });
});
