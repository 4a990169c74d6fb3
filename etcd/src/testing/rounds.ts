/** Random calls at all stores at once, each answer held against the reference. */
import assert from "node:assert/strict";
import { inspect, isDeepStrictEqual } from "node:util";
import { KeyspaceCommand } from "@rhea/proto";
import type { SimRandom } from "@rhea/testkit";
import { ERRORS } from "../status.js";
import { encodeRequest, type Ask } from "./api.js";
import { randomAsk } from "./random-requests.js";
import { Reference } from "./reference.js";
import { keysUpTo, type Rig } from "./test-cluster.js";

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString("hex");

export class Rounds {
  readonly reference = new Reference();
  readonly keys: readonly string[];
  readonly #rig: Rig;
  readonly #random: SimRandom;

  constructor(rig: Rig, random: SimRandom, keyCount: number) {
    this.#rig = rig;
    this.#random = random;
    this.keys = keysUpTo(keyCount);
  }

  /** Puts most of the keys. */
  async fill(): Promise<void> {
    const puts = this.keys.filter(() => this.#random.chance(0.8)).map((key) => ({ requestPut: { key, value: "a" } }));
    while (puts.length > 0) await this.#play([["Txn", { success: puts.splice(this.#random.int(puts.length), 128) }]]);
  }

  /** `compactions`: of 100 calls. */
  play(compactions: number): Promise<void> {
    const scene = { random: this.#random, keys: this.keys, revision: this.reference.revision, compactions };
    return this.#play(Array.from({ length: this.#random.between(1, 6) }, () => randomAsk(scene)));
  }

  /** Writes count in the order of the log. A read may have seen any state from before the first to after the last. */
  async #play(asks: readonly Ask[]): Promise<void> {
    const [rig, random] = [this.#rig, this.#random];
    const from = rig.log.entries.length;
    const peers = [...rig.log.peers.values()];
    const byBytes = new Map(asks.map((ask) => [hex(encodeRequest(ask[0], ask[1])), ask]));
    const calls = [...byBytes.values()].map((ask) => {
      return { ask, call: rig.at(random.between(1, 4)).begin(ask[0], ask[1], { readMs: random.pick([0, 0, 3]) }) };
    });
    const mayCompact = asks.some(([name]) => name === "Compact");
    const [open, excused] = [new Map<Ask, unknown>(), new Set<Ask>()];
    for (const { ask, call } of calls) {
      const answer = await call.answer();
      // A read is not restarted once it has a part of its answer.
      const mayBeCut = call.receivedBytes > 0 && peers.some(({ isServing }) => !isServing);
      if (mayBeCut && answer.error?.endsWith(ERRORS.replicaGone.message) === true) continue;
      // The form of a request is for a real etcd to judge.
      if (answer.error?.includes("duplicate key") === true || (mayCompact && answer.error?.includes("overtaken")))
        excused.add(ask);
      else open.set(ask, answer);
    }
    const logged = rig.log.entries
      .slice(from)
      .flatMap(({ commands }) => commands.map(({ command }) => KeyspaceCommand.decode(command)));
    const writes = logged.flatMap(({ caller, request }) =>
      caller === null ? [] : [byBytes.get(hex(request)) ?? assert.fail()],
    );
    const reads = new Set([...open.keys()].filter((ask) => !writes.includes(ask)));
    for (const write of [...writes, undefined]) {
      for (const read of reads) if (isDeepStrictEqual(open.get(read), this.reference.answer(read))) reads.delete(read);
      if (write === undefined) break;
      const due = this.reference.answer(write);
      if (!excused.has(write)) expect(write, open.get(write), due);
    }
    for (const read of reads) expect(read, open.get(read), this.reference.answer(read));
  }
}

function expect(ask: Ask, answer: unknown, due: unknown): void {
  if (!isDeepStrictEqual(answer, due))
    assert.deepEqual({ answer, to: "" }, { answer: due, to: inspect(ask, { depth: 12, breakLength: 200 }) });
}
