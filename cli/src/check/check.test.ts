import assert from "node:assert/strict";
import { setImmediate } from "node:timers/promises";
import { RheaError } from "@rhea/common";
import { MIX_COMMANDS } from "@rhea/linearizability";
import { createRandom } from "@rhea/testkit";
import { Keyboard, rheactl } from "../testing/command-run.js";
import { MapStore } from "../testing/map-store.js";
import { runRounds, type RoundsOptions } from "./rounds.js";

const timeout = (maybeApplied: boolean) => new RheaError("DEADLINE_EXCEEDED", "late", { details: { maybeApplied } });

describe("rheactl check", () => {
  let store: MapStore;
  beforeEach(() => (store = new MapStore()));

  /** Two clients, so four keys and 1,000 operations a round. A call takes a millisecond. */
  const rounds = (options: Partial<RoundsOptions> = {}) => {
    const random = createRandom(1);
    const nothing = () => undefined;
    return runRounds({
      clients: [store.client(), store.client()],
      seconds: 4,
      scratch: {
        prefix: "p/",
        signal: new AbortController().signal,
        progress: { show: nothing, warn: nothing, clear: nothing },
        writeFailed: nothing,
      },
      time: { now: () => store.calls, sleep: async () => undefined },
      random: () => random.fraction(),
      ...options,
    });
  };
  const check = (options: string, keyboard = new Keyboard()) =>
    rheactl(`check --clients 2 ${options}`, {
      connect: async () => store.client(),
      now: () => store.calls,
      onInterrupt: keyboard.onInterrupt,
    });

  it("passes a correct store, and leaves nothing behind", async () => {
    store.values.set("theirs", "1");
    const { code, out, err } = await check("--duration 3s");
    assert.deepEqual([code, err, [...store.values.keys()]], [0, "", ["theirs"]]);
    assert.deepEqual([store.sequences.size, store.owners.size], [0, 0]);
    assert.match(out, /^linearizable: \d{3,} reads and \d{3,} writes by 2 clients in 3 s; 0 more failed, 0 have/);
  });

  it("passes a recovered or restored store, whose new sequences do not start at 0", async () => {
    const used = new Set<string>();
    store.serve = ({ name, key, isRead }, apply) => {
      if (name.endsWith("Sequence") && !used.has(key)) {
        used.add(key);
        store.sequences.set(key, 36_000_000);
      }
      // An unknown outcome makes the next round use new names.
      if (!isRead && store.calls % 100 === 0) throw timeout(true);
      return apply();
    };
    const { verdict, witness } = await rounds({ seconds: 2 });
    assert.equal(verdict, "linearizable", witness.join("\n"));
    assert.ok(used.size > 2);
  });

  it("prints the witness and ends with 6 when reads are stale", async () => {
    const first = new Map<string, unknown>();
    store.serve = ({ name, key }, apply) => {
      if (name !== "get") return apply();
      if (!first.has(key)) first.set(key, apply());
      return first.get(key);
    };
    const { code, out, err } = await check("--duration 60s");
    assert.deepEqual([code, store.values.size], [6, 0]);
    assert.match(out, /^violation: .*\nkey "rheactl-check-\w+\/0\/\d+": no order[^]*client \d: \w+ .*would answer/);
    assert.match(err, /^error CORRUPTION: check: no order of the operations on rheactl-check-/);
  });

  it("catches writes that are lost between two rounds", async () => {
    let names = "";
    store.serve = ({ name }, apply) => {
      // The reads that end a round.
      if (names.endsWith(`${"get ".repeat(4)}${"getLatestSequence ".repeat(2)}`)) store.sequences.clear();
      names = `${names.slice(-100)}${name} `;
      return apply();
    };
    const { verdict, witness } = await rounds();
    assert.equal(verdict, "violation");
    assert.match(witness.join("\n"), /the round before: next/);
  });

  const WRITES = MIX_COMMANDS.filter(
    (name) => /put|merge|delete|(get|reset)Sequence/i.test(name) && name !== "putKeepingTtl",
  );
  for (const lost of [...WRITES, "unlock"]) {
    it(`catches a store that answers ${lost} and forgets it`, async () => {
      store.serve = ({ name }, apply) => {
        if (name !== lost) return apply();
        const maps: Map<string, unknown>[] = [store.values, store.sequences, store.owners];
        const before = maps.map((map) => [...map]);
        const result = apply();
        for (const [at, map] of maps.entries()) {
          map.clear();
          for (const [key, value] of before[at]!) map.set(key, value);
        }
        return result;
      };
      assert.equal((await rounds()).verdict, "violation");
    });
  }

  it("catches a lock that is given to a second holder", async () => {
    store.serve = ({ name }, apply) => {
      if (name === "tryLock") store.owners.clear();
      return apply();
    };
    // So that holds last for some calls.
    const sleep = async () => {
      for (let i = 0; i < 10; i++) await setImmediate();
    };
    const { witness } = await rounds({ time: { now: () => store.calls, sleep } });
    assert.match(witness.join("\n"), /model: lock[^]*keep \d+ -> done .*: the newest grant is/);
  });

  it("accepts writes without an answer, whether they take effect at once, rounds later or never @slow", async () => {
    const delayed = new Map<number, () => unknown>();
    store.serve = ({ isRead }, apply) => {
      delayed.get(store.calls)?.();
      if (isRead || store.calls % 37 !== 0) return apply();
      const delay = [0, 5, 50, 500, 1_500, Infinity][(store.calls / 37) % 6]!;
      if (delay === 0) apply();
      else delayed.set(store.calls + delay, apply);
      throw timeout(true);
    };
    const { verdict, witness, operations } = await rounds({ seconds: 10 });
    assert.equal(verdict, "linearizable", witness.join("\n"));
    assert.ok(operations.unknown > 100);
  });

  it("catches a write that took effect although the client said that it had not", async () => {
    store.serve = ({ name }, apply) => {
      const result = apply();
      if (name === "put" && store.calls % 10 === 0) throw timeout(false);
      return result;
    };
    assert.equal((await rounds()).verdict, "violation");
  });

  it("reads its keys back after an outage, and catches what was lost in it", async () => {
    store.serve = (_, apply) => {
      if (store.calls < 900 || store.calls > 1_500) return apply();
      store.values.clear();
      throw timeout(false);
    };
    assert.equal((await rounds()).verdict, "violation");
  });

  it("is undecided, and ends with 4, when the cluster does not answer at the end", async () => {
    store.serve = ({ name }, apply) =>
      store.calls > 950 && name !== "deleteRange" ? Promise.reject(timeout(false)) : apply();
    const { code, out, err } = await check("--duration 1s");
    assert.equal(code, 4);
    assert.match(out, /^undecided: /);
    assert.match(err, /could not be read at the end/);
  });

  it("is undecided when the search is given up before it has found a violation @slow", async () => {
    store.serve = ({ name }, apply) => (name === "get" && store.calls % 500 > 450 ? undefined : apply());
    const { verdict, reason } = await rounds({ maxStepsPerKey: 1 });
    assert.equal(verdict, "undecided");
    assert.match(reason, /was given up/);
  });

  it("is undecided when no write succeeded @slow", async () => {
    store.serve = ({ isRead }, apply) => (isRead ? apply() : Promise.reject(timeout(false)));
    const { verdict, reason } = await rounds();
    assert.deepEqual([verdict, reason], ["undecided", "no write succeeded"]);
  });

  it("ends at once for a user who may only read", async () => {
    const denied = new RheaError("PERMISSION_DENIED", "no grant", { details: { maybeApplied: false } });
    store.serve = ({ isRead }, apply) => (isRead ? apply() : Promise.reject(denied));
    const { code, out, err } = await check("--duration 60s");
    assert.deepEqual([code, out, err], [1, "", "error PERMISSION_DENIED: no grant\n"]);
    assert.ok(store.calls < 100);
  });

  it("checks what it has and removes its keys on Ctrl-C", async () => {
    const keyboard = new Keyboard();
    store.serve = (_, apply) => {
      if (store.calls === 500) keyboard.interrupt();
      return apply();
    };
    const { code, out } = await check("--duration 60s -o json", keyboard);
    const { verdict, interrupted } = JSON.parse(out) as Record<string, unknown>;
    assert.deepEqual([code, verdict, interrupted, store.values.size], [130, "linearizable", true, 0]);
  });
});
