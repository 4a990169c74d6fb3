/** Independent transactions over three regions of {@link VirtualStores}, and counts of their work. Tests only. */
import assert from "node:assert/strict";
import { fromLatin1, type RheaError } from "@rhea/common";
import { Command, CommandKind, TransactionMethods, TxnOp, TxnStepKind, toBytes, type TxnSteps } from "@rhea/proto";
import { VirtualStores } from "./virtual-stores.js";

/** Regions 1 [,h), 2 [h,p) and 3 [p,) are each led by the store of its number. Store 3 coordinates. */
export class TransactionLoad {
  readonly stores = new VirtualStores();
  /** The kinds of the steps in each message between stores. */
  readonly batches: number[][] = [];

  async begin(): Promise<this> {
    await this.stores.begin("h", "p");
    for (const id of [2, 3]) await this.stores.lead(id, id);
    this.stores.net.sim.tap = (_from, _to, path, message, isResponse) => {
      if (path !== TransactionMethods.Steps.path || isResponse) return;
      this.batches.push((message as TxnSteps).steps.map(({ command }) => Command.decode(command).txn?.kind ?? -1));
    };
    return this;
  }

  /** Resolves to the error, if there is one. */
  write(keys: readonly string[], value = "1"): Promise<RheaError | undefined> {
    const entries = keys.map((key) => ({ ops: TxnOp.TXN_PUT, key: fromLatin1(key), value: fromLatin1(value) }));
    const bytes = toBytes(Command, { kind: CommandKind.CMD_TRANSACTION, entries, crossRegion: true });
    const region = this.stores.replica(3, 3);
    return new Promise((resolve) => {
      const error = (_: number, cause: RheaError): void => resolve(cause);
      const sink = { command: () => resolve(undefined), error, read: () => assert.fail() };
      const pending = { id: 0, sink, bytes, command: Command.decode(bytes), user: 0 };
      this.stores.engine(3).transactions.submit(region, pending, region.descriptor.epoch);
    });
  }

  /** Starts transactions at once, each with its own key under every prefix. Resolves to their errors. */
  async burst(count: number, prefixes = ["a", "i", "z"]): Promise<RheaError[]> {
    const all = Array.from({ length: count }, (_, n) => this.write(prefixes.map((prefix) => `${prefix}${n}`)));
    return (await Promise.all(all)).filter((error) => error !== undefined);
  }

  allResolved(): Promise<void> {
    const isResolved = (id: number): boolean => this.stores.replica(id, id).intents.isEmpty;
    return this.stores.time.until("no intents or records", () => [1, 2, 3].every(isResolved));
  }

  /** Adds this much to every message between stores. */
  slowDown(ms: number): void {
    for (const id of [1, 2, 3]) this.stores.net.sim.slowNodes.set(`store-${id}`, ms / 2);
  }

  /** Leaves an intent on a key of region 1, which stays until a query about "z" gets an answer. */
  async lock(key: string): Promise<void> {
    const txn = { id: "orphan", primaryKey: fromLatin1("z"), kind: TxnStepKind.TXN_PREPARE };
    const entries = [{ ops: TxnOp.TXN_PUT, key: fromLatin1(key) }];
    await this.stores.execute(1, { kind: CommandKind.CMD_TRANSACTION, entries, txn });
  }
}
