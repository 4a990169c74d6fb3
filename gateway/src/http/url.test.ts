import assert from "node:assert/strict";
import * as fc from "fast-check";
import { Problem } from "./problem.js";
import { keyInPath, parametersOf, routePathOf } from "./url.js";

describe("a URL", () => {
  it("carries any bytes in its path and its query", async () => {
    await fc.assert(
      fc.property(fc.uint8Array(), (array) => {
        const key = Buffer.from(array);
        const escaped = key.toString("hex").replace(/../g, "%$&");
        const url = `/v1/kv/${escaped}?prefix=${escaped}`;
        assert.deepEqual(
          [routePathOf(url), keyInPath(url), ...parametersOf(url)],
          ["/v1/kv/{key}", key, ["prefix", key.toString("latin1")]],
        );
        assert.deepEqual(keyInPath(`/v1/kv/${key.toString("base64url")}`, true), key);
      }),
    );
  });

  it("has the parameters that URLSearchParams finds, or is refused for a stray %", async () => {
    await fc.assert(
      fc.property(fc.string({ unit: fc.constantFrom("%", "2", "5", "x", "+", "&", "=", "?") }), (query) => {
        const parse = () => [...parametersOf(`/?${query}`)];
        if (/%(?!\d\d)/.test(query)) assert.throws(parse, Problem);
        else assert.deepEqual(parse(), [...new URLSearchParams(`?${query}`)]);
      }),
    );
  });
});
