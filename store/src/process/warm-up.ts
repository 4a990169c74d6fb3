/** Warms the write path after a start with no-op raft entries, so that V8 has compiled it before clients write. */
import { sleep, type Scheduler } from "@rhea/common";
import type { StoreEngineCore } from "../engine/store-engine.js";

const PAUSE_MS = 5;
/** While the store leads no region that takes writes. */
const RETRY_MS = 1_000;

/** Resolves once the store has applied `entries` entries of any origin, or closes. It never rejects. */
export async function warmUp(engine: StoreEngineCore, scheduler: Scheduler, entries: number): Promise<void> {
  while (!engine.isClosing && engine.counters.entriesApplied < entries) {
    const region = [...engine.internals()].find(({ isLeader }) => isLeader);
    const isApplied = await region?.advanceClock().then(
      () => true,
      () => false,
    );
    await sleep(scheduler, isApplied === true ? PAUSE_MS : RETRY_MS);
  }
}
