import assert from "node:assert/strict";
import fc from "fast-check";
import { fieldNames } from "./field-names.js";

describe("fieldNames", () => {
  it("lists the outer names with their repetitions, whatever the values contain", () => {
    const tricky = fc.string({ unit: fc.constantFrom("a", '"', "\\", ",", "{", "]"), maxLength: 3 });
    fc.assert(
      fc.property(fc.array(fc.tuple(tricky, fc.oneof(tricky, fc.jsonValue()))), (fields) => {
        const members = fields.map(([name, value]) => `${JSON.stringify(name)} : ${JSON.stringify(value)}`);
        assert.deepEqual(
          fieldNames(` { ${members.join(" , ")} } `),
          fields.map(([name]) => name),
        );
      }),
    );
  });
});
