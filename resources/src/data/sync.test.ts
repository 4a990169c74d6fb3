import assert from "node:assert/strict";
import { RheaError } from "@rhea/common";
import { asksForNothing, type KeyPolicyInit } from "@rhea/proto";
import { createRandom } from "@rhea/testkit";
import type { RheaDataSpec } from "../index.js";
import { declarationOf } from "./declaration.js";
import { DriftWatch } from "./drift-watch.js";
import { describePlan, type Applier, type DesiredData } from "./plan.js";
import { CLI_MANAGER } from "./records.js";
import type { Refusal } from "./refusal.js";
import { RuleChecker } from "./rule-checker.js";
import type { DataStore, Transaction } from "./store.js";
import { syncData } from "./sync.js";

const INVENTORY = ".rheadata/app/@one";
const INTEGERS = [{ keys: "*", schema: { type: "integer" } }];
const SECRET = { sources: [{ secretRef: { name: "db" } }] };
const RELEASE = { kind: "release", deletesKeys: true } as const;

const declare = (spec: Partial<RheaDataSpec>, password = "1") =>
  declarationOf({ clusterName: "demo", prefix: "app/", ...spec }, [{ stringData: { password } }]);

class FakeStore implements DataStore {
  readonly limits = { keys: 100, bytes: 1 << 20 };
  readonly values = new Map<string, Buffer | undefined>();
  /** `set`, `has`, and the data keys of each commit that has any. */
  calls: string[] = [];
  policy: KeyPolicyInit | undefined;
  watches = 0;
  /** Runs before each commit and each change of the policy. */
  beforeWrite: (transaction?: Transaction) => unknown = () => undefined;

  readonly policies = {
    featureLevel: async () => 14,
    has: async (policy: KeyPolicyInit) => {
      this.calls.push("has");
      return JSON.stringify(this.policy) === JSON.stringify(asksForNothing(policy) ? undefined : policy);
    },
    set: async (policy: KeyPolicyInit) => {
      await this.beforeWrite();
      this.calls.push("set");
      this.policy = asksForNothing(policy) ? undefined : policy;
    },
    scan: (prefix: string, start?: Buffer) => this.#scan(prefix, String(start ?? prefix)),
  };

  async read(keys: readonly string[]) {
    return new Map(keys.map((key) => [key, this.values.get(key)]));
  }

  async commit(transaction: Transaction) {
    await this.beforeWrite(transaction);
    if ([...transaction.checks].some(([key, value]) => String(value) !== String(this.values.get(key)))) return false;
    for (const [key, value] of transaction.writes) this.values.set(key, value);
    this.calls.push(...transaction.writes.keys().filter((key) => key.startsWith("app/")));
    return true;
  }

  async watch(): Promise<AsyncIterable<string>> {
    this.watches++;
    return { [Symbol.asyncIterator]: () => ({ next: () => new Promise(() => undefined) }) };
  }

  async close() {
    this.values.clear();
  }

  async *#scan(prefix: string, start: string) {
    for (const [key, value] of [...this.values].sort(([a], [b]) => (a < b ? -1 : 1)))
      if (value !== undefined && key.startsWith(prefix) && key >= start) yield { key: Buffer.from(key), value };
  }
}

describe("a RheaData's policy", () => {
  let store: FakeStore;
  beforeEach(() => void (store = new FakeStore()));
  const sync = async (desired: DesiredData | Refusal, who: Partial<Applier> = {}) => {
    store.calls = [];
    const applier = { name: "one", prefix: "app/", manager: "operator", ...who };
    const result = await syncData({ store, rng: createRandom(1), applier, loadDesired: () => desired });
    return result.kind === "refused" ? `${result.reason}: ${result.message}` : describePlan(result);
  };
  const writes = () => store.calls.filter((call) => call !== "has");
  const crashAt = (step: number) => {
    let count = 0;
    store.beforeWrite = () => (count++ === step ? Promise.reject(new RheaError("UNAVAILABLE", "crash")) : undefined);
  };

  it("is set before the keys are written, and removed after they are deleted", async () => {
    const desired = declare({ history: {}, driftPolicy: "Reject", data: { a: "1" } });
    assert.equal(await sync(desired), "1 created, history on, protection on");
    assert.deepEqual(writes(), ["set", "app/a"]);
    assert.deepEqual(store.policy?.history, { versions: 10, maxAgeMs: 30 * 86_400_000 });
    assert.deepEqual(store.policy.protectedKeys, ["a"]);
    assert.deepEqual([await sync(desired), writes()], ["unchanged", []]);
    assert.equal(await sync(RELEASE), "1 deleted, history off, protection off");
    assert.deepEqual([writes(), store.policy], [["app/a", "set"], undefined]);
  });

  it("does not depend on the order of a schema's fields", async () => {
    await sync(declare({ values: [{ keys: "*", schema: { type: "integer", maximum: 1 } }] }));
    assert.equal(
      await sync(declare({ values: [{ keys: "*", schema: { maximum: 1, type: "integer" } }] })),
      "unchanged",
    );
  });

  for (const step of [0, 1, 2]) {
    it(`is gone after a crash at write ${step} and a return to the earlier document`, async () => {
      await sync(declare({ data: { a: "1" } }));
      crashAt(step);
      await assert.rejects(sync(declare({ history: {}, data: { a: "1" } })));
      await sync(declare({ data: { a: "1" } }));
      assert.equal(store.policy, undefined);
    });

    it(`is gone after a crash at write ${step} of a deletion, even without a grant`, async () => {
      await sync(declare({ history: {}, data: { a: "1" } }));
      crashAt(step);
      await assert.rejects(sync(RELEASE));
      await sync({ ...RELEASE, lacksGrant: true });
      assert.equal(store.policy, undefined);
      assert.match(String(store.values.get(INVENTORY)), /"manager":""/);
    });
  }

  it("is not brought back by an applier that was paused until after the deletion", async () => {
    store.beforeWrite = async (transaction) => {
      if (transaction !== undefined) return;
      store.beforeWrite = () => undefined;
      await sync(RELEASE);
      crashAt(2);
    };
    await assert.rejects(sync(declare({ history: {} })));
    assert.equal(store.policy, undefined);
  });

  it("is changed only by its manager, or by one that takes the object over", async () => {
    await sync(declare({ history: {} }), { manager: CLI_MANAGER });
    assert.match(await sync(RELEASE), /^Blocked/);
    assert.notEqual(store.policy, undefined);
    assert.equal(await sync(declare({ values: INTEGERS })), "history off, rules on");
    for (const desired of [RELEASE, declare({ history: {} })]) {
      assert.match(await sync(desired, { manager: CLI_MANAGER }), /^Blocked/);
      assert.deepEqual(writes(), []);
    }
  });

  it("is corrected after a restore has lost it or brought it back", async () => {
    await sync(declare({ history: {} }));
    const { policy } = store;
    store.policy = undefined;
    assert.equal(await sync(declare({ history: {} })), "history, rules and protection reset");
    await sync(declare({ sources: [] }));
    store.policy = policy;
    await sync(declare({ sources: [] }));
    assert.equal(store.policy, undefined);
  });

  it("leaves an object that never asked for one without one", async () => {
    const desired = declare({ data: { a: "1" } });
    store.policies.has = () => Promise.reject(new RheaError("PERMISSION_DENIED", "no grant"));
    assert.equal(await sync(desired), "1 created");
    assert.match(String(store.values.get(INVENTORY)), /"keys":\["a"\],"secretKeys":\[\]\}$/);
    store.policies.has = async () => Boolean(store.calls.push("has"));
    assert.deepEqual([await sync(desired), store.calls], ["unchanged", []]);
  });

  const fromFile = (text: string | undefined) => {
    const values = [{ keys: "*", schemaFrom: { configMapKeyRef: { name: "schemas", key: "s.json" } } }];
    const files = { data: text === undefined ? {} : { "s.json": text } };
    return declarationOf({ clusterName: "demo", prefix: "app/", ...SECRET, values }, [{}, files]);
  };

  it("takes a schema of 256 KiB from a ConfigMap, with exact numbers", async () => {
    const schema = `{"maximum":9223372036854775807,"title":"${"a".repeat((256 << 10) - 42)}"}`;
    await sync(fromFile(`\ufeff${schema}\r\n`));
    assert.deepEqual([schema.length, store.policy?.rules], [256 << 10, [{ keys: "*", schema }]]);
  });

  it("waits for the upgrade if stores refuse newer rules", async () => {
    store.policies.set = () => Promise.reject(new RheaError("INVALID_ARGUMENT", "format is not supported"));
    assert.match(await sync(fromFile("format: uri")), /^UpgradeRequired: .*level 15/);
    assert.match(await sync(fromFile("type: string")), /^InvalidPolicy/);
  });

  const closed = [{ keys: "*", schema: { type: "object", additionalProperties: false } }];
  const refused = [
    [
      "an invalid schema",
      declare({ sources: [], values: [{ keys: "x*", schema: { type: "int" } }] }),
      /^InvalidPolicy: .*"x\*"/,
    ],
    [
      "a rule that repeats the prefix",
      declare({ values: [{ keys: "app/*", schema: {} }] }),
      /^InvalidPolicy: .*repeats the prefix/,
    ],
    ["a pattern with braces", declare({ values: [{ keys: "*.{a,b}", schema: {} }] }), /^InvalidPolicy: .*alternatives/],
    [
      "a rounded bound",
      declare({ values: [{ keys: "*", schema: { maximum: 2 ** 63 } }] }),
      /^InvalidPolicy: .*beyond 2\^53.*schemaFrom/,
    ],
    ["a missing schema", fromFile(undefined), /^SourceMissing: entry s.json of ConfigMap schemas is missing/],
    ["a broken schema file", fromFile('{"type":"object",}'), /^InvalidPolicy: .*s.json.*trailing comma at line 1/],
    ["an age of over ten years", declare({ history: { maxAge: "3651d" } }), /^InvalidPolicy: .*ten years/],
    ["a prefix that covers the records", declare({ prefix: ".", history: {} }), /^InvalidPolicy: .*reserved/],
    [
      "a bad value",
      declare({ values: INTEGERS, data: { a: "x" } }),
      /^RuleViolated: key "app\/a".*rule "\*": it is not valid JSON/,
    ],
    [
      "a bad Secret",
      declare({ values: closed, ...SECRET }, '{"hunter":1}'),
      /^RuleViolated: .*Secret db breaks rule "\*"$/,
    ],
    ["a missing source", declarationOf({ clusterName: "demo", prefix: "app/", ...SECRET }, []), /^SourceMissing/],
    ["omitted data", declare({ history: { versions: 3 } }), /^DataMissing/],
  ] as const;
  for (const [what, desired, message] of refused)
    it(`and the keys stay as they are with ${what}`, async () => {
      await sync(declare({ history: {}, data: { a: "1" } }));
      const before = [new Map(store.values), store.policy];
      assert.match(await sync(desired), message);
      assert.deepEqual([store.values, store.policy], before);
    });

  it("of another object refuses a Secret's value without the reason", async () => {
    const message = 'key "app/password" cannot have this value, by rule "*" of RheaData other';
    store.beforeWrite = () =>
      Promise.reject(
        new RheaError("POLICY_VIOLATION", `${message}: it has "hunter"`, { details: { brokenRule: message } }),
      );
    assert.equal(await sync(declare(SECRET)), `RuleViolated: ${message}`);
  });

  it("needs no drift watch without declared keys", async () => {
    const watch = new DriftWatch(() => undefined);
    await watch.track(store, "app/", declare({ history: {} }));
    assert.equal(store.watches, 0);
    await watch.track(store, "app/", declare({ data: { a: "1" } }));
    assert.equal(store.watches, 1);
  });

  describe("with existing keys", () => {
    const rules = [{ keys: "*", schema: '{"type":"integer"}' }];
    const fill = (count: number, text: string) => {
      for (let index = 0; index < count; index++) store.values.set(`app/${10_000 + index}`, Buffer.from(text));
    };

    it("counts those of a large prefix in steps, and again when they are mended @slow", async () => {
      const checker = new RuleChecker();
      const step = async () => {
        await checker.audit(store, "app/", rules);
        const { count, keys, partial } = checker.violations ?? {};
        return [count, keys?.length, partial];
      };
      fill(5_001, "x");
      assert.deepEqual(await step(), [5_000, 10, true]);
      assert.deepEqual(await step(), [5_001, 10, undefined]);
      fill(5_001, "1");
      await step();
      assert.deepEqual(await step(), [undefined, undefined, undefined]);
    });

    it("pauses between slow checks, and stops after a few", async () => {
      let nowMs = 0;
      const pauses: number[] = [];
      const setTimer = (delayMs: number, run: () => void) => {
        pauses.push(delayMs);
        run();
        return { cancel: () => undefined };
      };
      const clock = { monotonicMs: () => (nowMs += 50), wallMs: () => 0 };
      const checker = new RuleChecker({ clock, scheduler: { setTimer, nextTurn: (run) => run() } });
      fill(100, "x");
      await checker.audit(store, "app/", rules);
      assert.deepEqual([checker.violations?.count, pauses], [4, [200, 200, 200, 200]]);
    });
  });
});
