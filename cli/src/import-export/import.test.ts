import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { setImmediate } from "node:timers/promises";
import * as fc from "fast-check";
import { RheaError } from "@rhea/common";
import { PartialWriteError, type RheaClient } from "@rhea/client";
import { rheactl } from "../testing/command-run.js";
import { fakeClient } from "../testing/fake-client.js";

/**
 * A client whose writes take the given numbers of event-loop turns, so that they overtake each other as retried writes
 * do.
 */
function reorderingClient(delays: readonly number[] = [1]) {
  const state = { values: new Map<string, Buffer>(), sequences: new Map<string, number>(), writes: 0 };
  const inner = fakeClient(state.values);
  const delay = async () => {
    for (let turns = delays[state.writes++ % delays.length] ?? 0; turns > 0; turns--) await setImmediate();
  };
  const client: RheaClient = {
    ...inner,
    put: (key, value) => delay().then(() => inner.put(key, value)),
    putAll: (entries) => delay().then(() => inner.putAll(entries)),
    putIfAbsent: (key, value) => delay().then(() => inner.putIfAbsent(key, value)),
    getLatestSequence: async (key) => state.sequences.get(String(key)) ?? 0,
    async getSequence(key, step = 1) {
      await delay();
      const start = state.sequences.get(String(key)) ?? 0;
      state.sequences.set(String(key), start + step);
      return { start, end: start + step };
    },
  };
  return { client, state };
}

function importRows(client: RheaClient, rows: readonly (object | string)[], command = "import") {
  const text = rows.map((row) => (typeof row === "string" ? row : JSON.stringify(row))).join("\n");
  return rheactl(command, { stdin: Readable.from([text]), connect: async () => client });
}

const numbered = (length: number) => Array.from({ length }, (_, i) => ({ key: `${i}`, value: "" }));

describe("rheactl import", () => {
  it("ends as if the lines were written in order, however writes overtake each other @slow", async () => {
    const name = fc.constantFrom("a", "b", "c");
    const row = fc.oneof(
      fc.record({ key: name, value: fc.string(), ttlMs: fc.constantFrom(undefined, 5) }),
      fc.record({ sequence: name, next: fc.integer({ min: 1, max: 200 }) }),
    );
    const inputs = fc.record({
      rows: fc.array(row, { maxLength: 40, size: "max" }),
      delays: fc.array(fc.nat(5), { minLength: 1 }),
      concurrency: fc.integer({ min: 1, max: 8 }),
      isIfAbsent: fc.boolean(),
    });
    await fc.assert(
      fc.property(inputs, async ({ rows, delays, concurrency, isIfAbsent }) => {
        const [values, sequences] = [new Map<string, Buffer>(), new Map<string, number>()];
        for (const each of rows) {
          if ("next" in each) sequences.set(each.sequence, Math.max(each.next, sequences.get(each.sequence) ?? 0));
          else if (!isIfAbsent || !values.has(each.key)) values.set(each.key, Buffer.from(each.value));
        }
        const { client, state } = reorderingClient(delays);
        const { out } = await importRows(
          client,
          rows,
          `import --concurrency ${concurrency}${isIfAbsent ? " --if-absent" : ""}`,
        );
        assert.deepEqual([state.values, state.sequences], [values, sequences]);
        assert.equal(out, `imported ${rows.length} records, 0 failed, 0 s\n`);
      }),
    );
  });

  it("coalesces the lines of one key, and keeps the last valid one @slow", async () => {
    const { client, state } = reorderingClient([5]);
    const rows = Array.from({ length: 1_000 }, (_, i) => ({ key: "a", value: String(i) }));
    const { out } = await importRows(client, [...rows, { key: "a", value: "x".repeat((6 << 20) + 1) }]);
    assert.match(out, /^imported 1000 records, 1 failed/);
    assert.deepEqual([String(state.values.get("a")), state.writes], ["999", 2]);
  });

  it("counts every line of a failed write, and says that an unanswered one may still apply", async () => {
    const { client } = reorderingClient();
    client.put = async () => {
      await setImmediate();
      throw new RheaError("DEADLINE_EXCEEDED", "no answer", { details: { maybeApplied: true } });
    };
    const { err } = await importRows(
      client,
      ["1", "2", "3"].map((value) => ({ key: "a", value })),
    );
    assert.match(err, /3 of 3 records failed.*may still take effect/);
  });

  for (const cause of ["DEADLINE_EXCEEDED", "LEADER_NOT_AVAILABLE", "DISK_FULL"] as const) {
    it(`stops reading when a write times out with ${cause}`, async () => {
      const { client } = reorderingClient();
      client.put = client.putAll = () => Promise.reject(new RheaError(cause, "no answer"));
      const { code, err } = await importRows(client, numbered(500));
      assert.notEqual(code, 0);
      assert.match(err, /stopped before line \d{1,2}, /);
    });
  }

  it("sends batches of up to 1,024 keys with one TTL", async () => {
    const { client } = reorderingClient([5]);
    const batches: string[] = [];
    client.putAll = async (entries) => void batches.push(`${entries.length} ${entries[0]?.ttlMs ?? "none"}`);
    await importRows(client, [...numbered(1_030), ...["a", "b"].map((key) => ({ key, value: "", ttlMs: 7 }))]);
    assert.deepEqual(batches, ["1024 none", "5 none", "2 7"]);
  });

  it("fails only the refused line of a batch", async () => {
    const { client, state } = reorderingClient([5]);
    const { err } = await importRows(
      client,
      ["a", "b", "bad", "c"].map((key) => ({ key, value: "" })),
    );
    assert.match(err, /^line 3: VALUE_TOO_LARGE.*\n.*1 of 4 records failed/);
    assert.deepEqual([...state.values.keys()], ["a", "b", "c"]);
  });

  it("counts the written part of a batch, and does not repeat a part that may still apply", async () => {
    const { client, state } = reorderingClient([5]);
    const denied = new RheaError("PERMISSION_DENIED", "no grant");
    const late = new RheaError("DEADLINE_EXCEEDED", "no answer", { details: { maybeApplied: true } });
    const at = (index: number) => [{ index, key: Buffer.from("k") }];
    const outcome = { applied: at(0), notApplied: at(1), unknown: at(2) };
    const failures = [denied, late].map((error) => ({ regionId: 1, count: 1, error }));
    client.putAll = () => Promise.reject(new PartialWriteError("putAll", outcome, failures, denied));
    const { err } = await importRows(client, numbered(4));
    assert.match(err, /2 of 4 records failed.*may still take effect/);
    assert.equal(state.writes, 1);
  });

  it("gives each write five minutes, unless the cluster is unreachable from the start", async () => {
    const { client } = reorderingClient();
    const timeouts = new Set<number | undefined>();
    client.putAll = async (_entries, options) => void timeouts.add(options?.timeoutMs);
    client.put = (_key, _value, options) => client.putAll([], options);
    await importRows(client, numbered(20));
    assert.deepEqual([...timeouts], [300_000]);
    timeouts.clear();
    client.get = () => Promise.reject(new RheaError("DEADLINE_EXCEEDED", "no answer"));
    await importRows(client, numbered(20));
    assert.deepEqual([...timeouts], [undefined]);
  });

  it("names an unknown field once, and imports its lines", async () => {
    const { client, state } = reorderingClient();
    const { code, err } = await importRows(
      client,
      ["a", "b"].map((key) => ({ key, value: "", ttlMs: null, owner: { key: 1 } })),
    );
    assert.deepEqual([code, state.values.size], [0, 2]);
    assert.match(err, /^line 1: unknown field "owner" is not imported[^\n]*\n$/);
  });

  for (const [line, reason] of [
    ['{"key":"a","value":"1","ttl_ms":5}', 'unknown field "ttl_ms": did you mean "ttlMs"'],
    ['{"key":"a","value":"1","TTL":"1h"}', 'unknown field "TTL"'],
    ['{"key":"a","value":"1","expiresAt":5}', 'unknown field "expiresAt"'],
    ['{"key":"a","value":"1","ttlMs":"5"}', '"ttlMs" is a string, expected a number'],
    ['{"key":"a","value":"1","ttlMs":0}', '"ttlMs" is 0, expected a whole number from 1'],
    ['{"Key":"a","Value":"1"}', '"key" is missing: the line has "Key", "Value"'],
    ['{"key":"a","value":12345678901234567890}', '"value" is a number, expected a string'],
    ['{"key":"a","keyBase64":"Yg==","value":"1"}', '"key" and "keyBase64" disagree'],
    ['{"key":"a","valueBase64":"%"}', '"valueBase64" is not base64'],
    ['{"key":"a","value":"1","sequence":"s","next":1}', "it mixes"],
    ['{"sequence":"s","next":"12"}', '"next" is a string'],
    ['{"sequence":"s","next":1.5}', '"next" is 1.5'],
    ['{"sequence":"s","next":9007199254740993}', '"next" is too large'],
    ['{"sequence":"s","nxt":1}', '"next" is missing: the line has "sequence", "nxt"'],
    ['[{"key":"a","value":"1"}]', "it is an array: expected one object on each line"],
    ['{"key":"a","value":"1"},', "it is not JSON: remove the trailing comma"],
    ["# users", "it is not JSON: comments are not allowed"],
    ["{", "it is not JSON: expected one object on each line"],
    ['{"key":\u00a0"a","value":"1"}', "it is not JSON"],
  ] as const) {
    it(`refuses ${line}`, async () => {
      const { client, state } = reorderingClient();
      const { code, err } = await importRows(client, [line]);
      assert.deepEqual([code, state.writes], [2, 0]);
      assert.ok(err.startsWith(`line 1: INVALID_ARGUMENT: ${reason}`), err);
    });
  }
});
