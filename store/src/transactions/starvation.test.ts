import assert from "node:assert/strict";
import { EMPTY_BYTES, fromLatin1, type RheaError } from "@rhea/common";
import { CommandKind, Read, ReadKind, TxnOp } from "@rhea/proto";
import type { ReplySink } from "../region/reply-sink.js";
import { TransactionLoad } from "../testing/transaction-load.js";
import type { VirtualStores } from "../testing/virtual-stores.js";

describe("requests beside overlapping transactions", function () {
  this.timeout(60_000);
  let load: TransactionLoad;
  let stores: VirtualStores;

  beforeEach(async () => {
    load = await new TransactionLoad().begin();
    ({ stores } = load);
  });

  /** Starts a transaction once per message delay, so that region 1 is never without intents. */
  async function overlap(delayMs: number): Promise<void> {
    load.slowDown(delayMs);
    const next = (n: number): void => {
      void load.write([`a${n}`, `i${n}`, `z${n}`]);
      stores.time.plan(delayMs, () => next(n + 1));
    };
    next(0);
    await stores.time.advance(10 * delayMs);
  }

  /** One try at scanning region 1. Resolves to the error, if there is one. */
  function scan(storeId: number, more: Partial<ReplySink> = {}, deadlineMs = Infinity): Promise<RheaError | undefined> {
    const read = { ...Read.decode(EMPTY_BYTES), kind: ReadKind.READ_SCAN };
    return new Promise((resolve) => {
      const error = (_: number, cause: RheaError): void => resolve(cause);
      const sink = { read: () => resolve(undefined), error, command: () => assert.fail(), ...more };
      stores.replica(1, storeId).reads.submit({ id: 0, sink, read, epoch: undefined, deadlineMs });
    });
  }

  it("sends a scan from a follower to the leader, which can queue prepares behind it", async () => {
    await overlap(30);
    const error = await stores.time.finish(scan(2));
    assert.deepEqual([error?.code, error?.details.leader?.storeId], ["NOT_LEADER", 1]);
    assert.equal(await stores.time.finish(scan(1)), undefined);
  });

  it("serves a scan at its first try when transactions take a second", async () => {
    await overlap(100);
    assert.equal(await stores.time.finish(scan(1)), undefined);
  });

  it("deletes a range at its first try when transactions take a second", async () => {
    await overlap(100);
    const deletion = (await stores.leader(1)).execute({ kind: CommandKind.CMD_DELETE_RANGE, endKey: fromLatin1("h") });
    assert.equal((await stores.time.finish(deletion)).applied, true);
  });

  it("checks a range at its first try when transactions take a second", async () => {
    await overlap(100);
    const range = {
      ops: TxnOp.TXN_CHECK_RANGE,
      key: fromLatin1("a"),
      value: fromLatin1("h"),
      expect: Buffer.alloc(16),
    };
    const check = (await stores.leader(1)).execute({ kind: CommandKind.CMD_TRANSACTION, entries: [range] });
    assert.equal((await stores.time.finish(check)).applied, false, "the range is not empty");
  });

  it("keeps a scan's place while it is in the fair queue", async () => {
    await overlap(10);
    let tries = 0;
    const whenReady: ReplySink["whenReady"] = (read) => {
      tries++;
      stores.time.plan(100, () => void read.serve());
    };
    assert.deepEqual([await stores.time.finish(scan(1, { whenReady })), tries], [undefined, 2]);
  });

  it("lets prepares pass a scan whose client is gone", async () => {
    await overlap(30);
    let tries = 0;
    void scan(1, { whenReady: (read) => void (++tries === 1 && read.serve()) });
    await stores.time.until("the scan is dropped", () => tries === 2);
    assert.equal(await stores.time.finish(load.write(["b", "y"])), undefined);
  });

  it("names the lock before a scan's deadline", async () => {
    await overlap(100);
    const deadlineMs = stores.replica(1, 1).context.env.clock.monotonicMs() + 900;
    assert.match((await stores.time.finish(scan(1, {}, deadlineMs), 900))!.message, /unfinished transaction/);
  });

  it("waits long only once for an intent that stays", async () => {
    stores.replica(3, 3).context.writeBatcher.pause();
    await load.lock("a");
    for (const limitMs of [3_600, 600]) assert.equal((await stores.time.finish(scan(1), limitMs))?.code, "SERVER_BUSY");
  });
});
