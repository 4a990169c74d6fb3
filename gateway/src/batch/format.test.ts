import assert from "node:assert/strict";
import * as fc from "fast-check";
import { Problem } from "../http/problem.js";
import { parseBatch } from "./format.js";

const message = fc.record({
  method: fc.constantFrom("GET", "PUT"),
  target: fc.stringMatching(/^\/[!-~]*$/),
  fields: fc.array(fc.stringMatching(/^[a-z-]+:[!-~]*$/), { maxLength: 3 }),
  body: fc.string({ unit: fc.constantFrom("\n", " ", "0", "é") }).map((text) => Buffer.from(text)),
});

describe("the body of a batch", () => {
  it("gives back its calls, and if it is cut, only whole ones or a refusal", async () => {
    await fc.assert(
      fc.property(fc.array(message), fc.nat(), (messages, cut) => {
        const parts = messages.map(({ method, target, fields, body }) =>
          Buffer.concat([Buffer.from(`${[method, target, body.length, ...fields].join(" ")}\n`), body]),
        );
        const bytes = Buffer.concat(parts);
        const plain = messages.map((one) => ({ ...one }));
        assert.deepEqual(parseBatch(bytes), plain);
        const end = cut % (bytes.length + 1);
        const whole = [...parts.keys(), parts.length].find((n) => Buffer.concat(parts.slice(0, n)).length === end);
        const parse = () => parseBatch(bytes.subarray(0, end));
        if (whole === undefined) assert.throws(parse, Problem);
        else assert.deepEqual(parse(), plain.slice(0, whole));
      }),
    );
  });
});
