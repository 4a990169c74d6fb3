import assert from "node:assert/strict";
import * as fc from "fast-check";
import { stringify } from "yaml";
import { ReadError } from "./json.js";
import { readJson } from "./read-json.js";
import { readYaml } from "./read-yaml.js";

const plain = (value: unknown): unknown => JSON.parse(JSON.stringify(value));

describe("the readers of values", () => {
  it("read what JSON and YAML libraries write", async () => {
    await fc.assert(
      fc.property(fc.jsonValue().map(plain), (value) => {
        assert.deepEqual(readJson(JSON.stringify(value, undefined, 1)).value, value);
        assert.deepEqual(readYaml(stringify(value, { defaultStringType: "QUOTE_DOUBLE" })).value, value);
      }),
    );
  });

  it("take the same texts for JSON as JSON.parse", async () => {
    const tokens = fc.constantFrom(...'{ } [ ] , : " "a" \\ \\u00e9 0 1 - . e + true null \n \t'.split(" "), " ");
    await fc.assert(
      fc.property(fc.string({ unit: tokens, maxLength: 6 }), (text) => {
        try {
          JSON.parse(text);
        } catch {
          assert.throws(() => readJson(text), ReadError);
          return;
        }
        assert.equal(JSON.stringify(plain(readJson(text).value)), JSON.stringify(JSON.parse(text)));
      }),
      { numRuns: 1_000 },
    );
  });
});
