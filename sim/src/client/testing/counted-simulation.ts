/** A simulation of one client and three stores that counts their messages, timers and disk calls. */
import { promiseHooks } from "node:v8";
import type { DiskFile, Scheduler } from "@rhea/common";
import { settle, TestDisk, type VirtualTime } from "@rhea/testkit";
import { makeTimedSimulation } from "./timed-simulation.js";

const DELAY_MS = 0.1;
/**
 * Work this soon after a response still belongs to its operation: the slower follower's append, and the commit
 * notification.
 */
const TRAILING_WORK_MS = 1;

const NO_WORK = {
  messages: 0,
  netBytes: 0,
  turns: 0,
  timers: 0,
  promises: 0,
  writes: 0,
  diskBytes: 0,
  fsyncs: 0,
  batches: 0,
};

/** `batches`: those of the key-value engines; their writes and fsyncs count too. */
export type Work = typeof NO_WORK;

class CountedDisk extends TestDisk {
  readonly #work: Work;

  constructor(work: Work) {
    super();
    this.#work = work;
  }

  override async open(...how: Parameters<TestDisk["open"]>): Promise<DiskFile> {
    const file = await super.open(...how);
    return {
      ...file,
      write: (offset, chunks) => {
        this.#work.writes++;
        for (const { length } of chunks) this.#work.diskBytes += length;
        return file.write(offset, chunks);
      },
      datasync: () => {
        this.#work.fsyncs++;
        // The engine syncs its journal once for each batch.
        if (how[0].startsWith("kv/")) this.#work.batches++;
        return file.datasync();
      },
    };
  }
}

function countCalls(scheduler: Scheduler, work: Work): void {
  const real = { ...scheduler };
  scheduler.setTimer = (delayMs, run) => {
    work.timers++;
    return real.setTimer(delayMs, run);
  };
  scheduler.nextTurn = (run) => {
    work.turns++;
    real.nextTurn(run);
  };
}

/** Runs `operation` to its end and a little further. The promises that it takes to move time do not count. */
async function measure(time: VirtualTime, work: Work, operation: () => Promise<unknown>): Promise<Work> {
  await settle();
  Object.assign(work, NO_WORK);
  const stop = promiseHooks.onInit(() => work.promises++) as () => void;
  try {
    await settle();
    const perStep = work.promises;
    let endMs = time.nowMs + 10_000;
    const end = (): void => void (endMs = time.nowMs + TRAILING_WORK_MS);
    const outcome = operation().finally(end);
    do {
      await settle();
      work.promises -= perStep;
    } while (time.runNext(endMs));
    const counted = { ...work, promises: work.promises - perStep };
    await time.finish(outcome, 0);
    return counted;
  } finally {
    stop();
  }
}

/** `splitKeys`: between the regions. `count` tells the work of an operation. */
export async function makeCountedSimulation(splitKeys: readonly string[]) {
  const work = { ...NO_WORK };
  const { time, network, connect } = await makeTimedSimulation(splitKeys, DELAY_MS, (stores, { scheduler }) => {
    countCalls(scheduler, work);
    stores.makeDisk = () => new CountedDisk(work);
  });
  network.sim.intercept = (_path, _from, _to, bytes) => {
    work.messages++;
    work.netBytes += bytes.length;
    return bytes;
  };
  return { time, client: connect(), count: (operation: () => Promise<unknown>) => measure(time, work, operation) };
}
