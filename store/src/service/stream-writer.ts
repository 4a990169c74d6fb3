/**
 * Passes one client stream's admitted commands through the write throttle, to their region or coordinator.
 *
 * A delayed command has not been proposed, so it is safe to reject and retry. Later commands may overtake it, and the
 * region checks leadership and epoch only when it starts.
 */
import { RheaError, TokenBucket } from "@rhea/common";
import { isPackOfPuts } from "@rhea/proto";
import type { Epoch } from "../format/descriptor.js";
import { needsSpace } from "../region/commands/table.js";
import { isWellFormedPack, unpackPuts } from "../region/packs.js";
import type { Region } from "../region/region.js";
import type { PendingCommand } from "../region/reply-sink.js";
import type { ServedEngine } from "./served-engine.js";
import { ALLOWANCE, SMALL_BYTES } from "./write-throttle.js";

const THROTTLED = new RheaError(
  "SERVER_BUSY",
  "large writes are throttled, because the key-value engine is behind or the region waits for its split; retry later",
  { details: { retryAfterMs: 50 } },
);

export class StreamWriter {
  readonly #engine: ServedEngine;
  readonly #allowance = new TokenBucket(ALLOWANCE);

  constructor(engine: ServedEngine) {
    this.#engine = engine;
  }

  /** Commands that need no space are never delayed, because deletes are the way out of an oversized region. */
  submit(region: Region, pending: PendingCommand, epoch: Epoch): void {
    const { writeThrottle } = this.#engine;
    const { command } = pending;
    const bytes = pending.bytes.length;
    const isSmall =
      isPackOfPuts(command) && command.entries.every(({ key, value }) => key.length + value.length < SMALL_BYTES);
    if (isSmall || !needsSpace(command) || writeThrottle.admits(region, bytes, this.#allowance)) {
      this.#start(region, pending, epoch);
      return;
    }
    if (isPackOfPuts(command) && isWellFormedPack(command)) {
      for (const put of unpackPuts(pending)) this.submit(region, put, epoch);
      return;
    }
    const resume = (isOverdue: boolean): void =>
      isOverdue ? pending.sink.error(pending.id, THROTTLED) : this.#start(region, pending, epoch);
    writeThrottle.delay({ region, bytes, resume });
  }

  #start(region: Region, pending: PendingCommand, epoch: Epoch): void {
    if (pending.command.crossRegion) this.#engine.transactions.submit(region, pending, epoch);
    else region.proposals.submit(pending, epoch);
  }
}
