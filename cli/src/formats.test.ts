import assert from "node:assert/strict";
import { Readable } from "node:stream";
import * as fc from "fast-check";
import { parse, parseAllDocuments } from "yaml";
import { RheaError } from "@rhea/common";
import type { Admin, RheaClient, StoreInfo, StoreKept } from "@rhea/client";
import { renderDocument } from "./output.js";
import { rheactl } from "./testing/command-run.js";
import { MapStore } from "./testing/map-store.js";

const documents = (text: string): unknown[] => parseAllDocuments(text).map((document) => document.toJS() as unknown);
const jsonLines = (text: string): unknown[] =>
  text
    .trimEnd()
    .split("\n")
    .map((line): unknown => JSON.parse(line));
const withAdmin = (admin: Partial<Admin>) => ({
  connectAdmin: async () => ({ close: () => undefined, ...admin }) as Admin,
});

describe("output for programs", () => {
  it("says the same in YAML as in JSON, to readers of YAML 1.1 and 1.2 @slow", async () => {
    const tricky = fc.constantFrom("no", "1:30", "0o7", "~", " a\n\n", "\u2028", "\x85", "\x7f", "---", "2026-01-01");
    const texts = fc.array(fc.oneof(tricky, fc.string({ unit: "binary" })));
    await fc.assert(
      fc.property(texts, (list) => {
        const value = { list, labels: { on: "x" }, absent: undefined, again: list };
        const yaml = renderDocument("yaml", value);
        assert.doesNotMatch(yaml, /[\x7f-\x9f\u2028]/);
        for (const version of ["1.1", "1.2"] as const)
          assert.deepEqual(parse(yaml, { version }), JSON.parse(renderDocument("json", value)));
      }),
      { numRuns: 25 },
    );
  });

  it("prints a result as one YAML document, and a scan as one for each entry", async () => {
    const entries = ["a", "b"].map((key) => ({ key: Buffer.from(key), value: Buffer.from("1") }));
    const client = { ...new MapStore().client(), iterator: () => Readable.from(entries) } as unknown as RheaClient;
    const connect = async () => client;
    assert.equal((await rheactl("put a 1 -o yaml", { connect })).out, 'key: "a"\nbytes: 1\n');
    assert.deepEqual(documents((await rheactl("scan -o yaml", { connect })).out), [
      { key: "a", value: "1" },
      { key: "b", value: "1" },
    ]);
  });

  it("prints an error as a record on standard error, however the format is given", async () => {
    const connect = async () => new MapStore().client();
    const error = { code: "NOT_FOUND", message: 'key "nope" does not exist', exitCode: 1, retryable: false };
    for (const line of ["get nope -o json", "-ojson get nope", "get --output=json nope", "-o json get nope -o json"]) {
      const { code, out, err } = await rheactl(line, { connect });
      assert.deepEqual([code, out, jsonLines(err)], [1, "", [{ error }]], line);
    }
    assert.deepEqual(documents((await rheactl("get nope --output yaml", { connect })).err), [{ error }]);
    assert.match((await rheactl("get -- -ojson", { connect })).err, /^error NOT_FOUND/);
  });

  it("prints wrong usage as a record too", async () => {
    for (const line of ["put", "nonsense", "stores --what", "kept", "get \u{fffd}", "bench --rate 1 --concurrency 1"]) {
      const { code, out, err } = await rheactl(`${line} -o json`);
      const { error } = JSON.parse(err) as { error: { code: string; exitCode: number } };
      assert.deepEqual([code, out, error.code, error.exitCode], [2, "", "INVALID_ARGUMENT", 2], line);
    }
  });

  it("says whether a write that failed may have been applied", async () => {
    const store = new MapStore();
    store.serve = () => Promise.reject(new RheaError("DEADLINE_EXCEEDED", "late", { details: { maybeApplied: true } }));
    const { err } = await rheactl("put a 1 -o json", { connect: async () => store.client() });
    assert.match(err, /"exitCode":4,"retryable":false,"maybeApplied":true/);
  });
});

describe("progress", () => {
  const importing = (line: string, isTerminal: boolean) =>
    rheactl(line, {
      isTerminal,
      stdin: Readable.from(['{"key":"a","value":"1"}\noops\n']),
      connect: async () => new MapStore().client(),
    });

  it("is shown only on a terminal or when asked for, and never among the results", async () => {
    for (const [line, isTerminal, isShown] of [
      ["import", false, false],
      ["import --progress", false, true],
      ["import", true, true],
      ["import --no-progress", true, false],
    ] as const) {
      const { out, err } = await importing(line, isTerminal);
      assert.equal(out, "imported 1 records, 1 failed, 0 s\n");
      assert.equal(err.includes("0 imported"), isShown, line);
      assert.equal(err.includes("\x1b"), isShown && isTerminal, line);
    }
  });

  it("leaves the terminal's line before a warning takes it", async () => {
    assert.ok((await importing("import", true)).err.includes("\r\x1b[Kline 2: INVALID_ARGUMENT"));
  });

  it("is a record with -o json, as all else on standard error is", async () => {
    const { err } = await importing("import --progress -o json", false);
    assert.deepEqual(
      jsonLines(err).flatMap((record) => Object.keys(record as object)),
      ["progress", "warning", "error"],
    );
  });

  it("counts the rows of an export", async () => {
    const rows = () => Readable.from([[{ key: Buffer.from("a"), value: Buffer.from("12"), next: null }]]);
    const pd = withAdmin({
      keptOn: () => ({ rows, list: async () => [], close: () => undefined }) as unknown as StoreKept,
    });
    const { out, err } = await rheactl("kept export x:1 3 --progress", pd);
    assert.deepEqual([out, err], ['{"key":"a","value":"12"}\n', "1 rows exported, 3 B\n"]);
  });

  describe("of drain --wait", () => {
    const [UP, DRAINING] = [0, 3];
    const info = (state: number, regionCount: number, drainBlocked = "") =>
      ({ store: { storeId: 3, state }, regionCount, drainTotal: 2, drainBlocked }) as StoreInfo;
    const draining = (line: string, ...answers: (StoreInfo | RheaError)[]) =>
      rheactl(
        line,
        withAdmin({
          drainStore: async () => info(DRAINING, 2),
          stores: async () => {
            const answer = answers.shift() ?? assert.fail("it has waited too long");
            if (answer instanceof RheaError) throw answer;
            return [answer];
          },
        }),
      );

    it("goes on while PD is away or the drain is blocked, until the store is certainly empty", async () => {
      const away = new RheaError("DEADLINE_EXCEEDED", "no answer");
      const blocked = info(DRAINING, 1, "no room");
      const answers = [
        info(DRAINING, 2),
        away,
        away,
        blocked,
        blocked,
        info(DRAINING, 0, "in doubt"),
        info(DRAINING, 0),
      ];
      const { code, out, err } = await draining("drain 3 --wait --progress", ...answers);
      assert.equal(code, 0, err);
      assert.match(out, /^ 3 {2}draining +0$/m);
      assert.deepEqual(err.trimEnd().split("\n"), [
        "store 3: 2 of 2 regions left",
        "store 3: still waiting: PD does not answer",
        "store 3: still waiting: no room",
        "store 3: 1 of 2 regions left",
        "store 3: still waiting: in doubt",
      ]);
    });

    it("fails when the drain is cancelled", async () => {
      const { code, err } = await draining("drain 3 --wait", info(UP, 1));
      assert.deepEqual([code, err], [1, "error OPERATION_REFUSED: store 3: the drain was cancelled, 1 regions stay\n"]);
    });
  });
});
