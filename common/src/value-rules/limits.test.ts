/** Hostile schemas and values. Without its bound, each would take minutes or all memory, and so end the test. */
import assert from "node:assert/strict";
import { compileRules, storedSchema } from "./index.js";

const KIB_256 = 256 << 10;
const list = <T>(length: number, item: (at: number) => T): T[] => Array.from({ length }, (_, at) => item(at));
const map = (length: number, value: unknown = 0) => Object.fromEntries(list(length, (at) => [`k${at}`, value]));
const nested = (depth: number, wrap: (inner: object) => object, leaf: object): object =>
  depth === 0 ? leaf : nested(depth - 1, wrap, wrap(leaf));
const rulesOf = (schema: object, isYaml = false) => compileRules([{ keys: "*", schema: storedSchema(schema, isYaml) }]);
const reason = (schema: object, text: string, isYaml = false) =>
  rulesOf(schema, isYaml).violation("k", Buffer.from(text))?.reason ?? "passes";

/** Applies the leaf 2^30 times. */
function repeated(leaf: object): object {
  const levels = list(30, (at): [number, object] => [at, { allOf: list(2, () => ({ $ref: `#/$defs/${at + 1}` })) }]);
  return { $ref: "#/$defs/0", $defs: { ...Object.fromEntries(levels), 30: leaf } };
}

describe("the limits of rules @slow", () => {
  const long = "a".repeat(250_000);
  const costly: Record<string, () => [object, unknown]> = {
    references: () => [repeated({}), 1],
    "a long enum": () => [repeated({ not: { enum: list(30_000, (at) => at) } }), -1],
    "objects in an enum": () => [repeated({ not: { enum: list(9_000, () => ({})) } }), map(20_000)],
    "many properties": () => [repeated({ properties: map(14_000, true) }), {}],
    "counted properties": () => [repeated({ minProperties: 1 }), map(20_000)],
    "a counted string": () => [repeated({ minLength: 200_000 }), long],
    "a format": () => [repeated({ format: "regex" }), "\\p{L}".repeat(2_000)],
    "a pattern with many states": () => [{ pattern: "[ab]*a[ab]{900}[cd]" }, long],
    "a late duplicate": () => [{ uniqueItems: true }, list(20_000, (at) => ({ a: Math.min(at, 19_998) }))],
    "an endless dynamic reference": () => [{ $dynamicAnchor: "a", $dynamicRef: "#a" }, 1],
  };
  for (const [what, make] of Object.entries(costly))
    it(`refuse the check of ${what}`, () => {
      const [schema, value] = make();
      assert.match(reason(schema, JSON.stringify(value)), /too large or too deeply nested/);
    });

  it("refuse YAML whose aliases multiply or never end", () => {
    const laughs = list(40, (at) => `a${at + 1}: &a${at + 1} [*a${at}, *a${at}]`).join("\n");
    assert.match(reason({}, `a0: &a0 1\n${laughs}`, true), /too large/);
    for (const text of ["&a [*a]", "[".repeat(200_000)]) assert.match(reason({}, text, true), /too deep nesting/);
  });

  it("leave room for large ordinary values", () => {
    const hosts = { items: { pattern: "^[a-z0-9.-]{1,253}$" } };
    assert.equal(reason(hosts, JSON.stringify(list(2_000, (at) => `backend-${at}.example.com`))), "passes");
    assert.equal(reason({ uniqueItems: true }, JSON.stringify(list(10_000, (a) => ({ a, b: [0, 0] })))), "passes");
    assert.match(reason({ type: "string", pattern: "^(a+)+$" }, `${"a".repeat(5_000)}!`), /must match the pattern/);
  });

  it("take a value at each limit, and refuse one past it", () => {
    const values: [(size: number) => string, number, RegExp][] = [
      [(size) => `"${"a".repeat(size - 2)}"`, KIB_256, /262145 bytes/],
      [(size) => `${"[".repeat(size)}1${"]".repeat(size)}`, 512, /nesting deeper than 512/],
      [(size) => "9".repeat(size), 400, /too many digits/],
      [(size) => `1e${"9".repeat(size)}`, 9, /too many digits/],
    ];
    for (const [make, limit, refusal] of values) {
      assert.equal(reason({ multipleOf: 0.5 }, make(limit)), "passes");
      assert.match(reason({ multipleOf: 0.5 }, make(limit + 1)), refusal);
    }
    const divisors = (count: number) => ({ anyOf: list(count, (at) => ({ multipleOf: at + 2 })) });
    assert.equal(reason(divisors(6), "12345678901234567890"), "passes");
    assert.match(reason(divisors(7), "12345678901234567890"), /at most 6 different multipleOf/);
  });

  it("take repeated Unicode classes, and examples that look like schemas", () => {
    const pattern = String.raw`^(\p{L}|\p{N}|[ _-]){1,255}$`;
    const schema = { type: "string", pattern, examples: [{ id: "a".repeat(300) }] };
    assert.equal(reason(schema, "Größe 1"), "passes");
    assert.match(reason(schema, "a/b"), /pattern/);
  });

  it("take a schema at each limit, and refuse one past it", () => {
    const schemas: [(size: number) => object, number, RegExp][] = [
      [(size) => ({ title: "a".repeat(size - 12) }), KIB_256, /262145 bytes/],
      [(size) => ({ allOf: list(size - 2, () => ({})) }), 15_000, /over 15000 objects/],
      [(size) => ({ pattern: "a".repeat(size) }), 8_192, /over 8192 characters/],
      [(size) => ({ pattern: "a{1000}".repeat(size) }), 24, /repeat too much/],
      [(size) => ({ $id: "a".repeat(size) }), 256, /over 256 characters/],
      [(size) => ({ not: { [`x-${"a".repeat(size - 7)}`]: {} } }), 4_096, /names are too long/],
      [(size) => nested(size - 1, (not) => ({ not }), { unevaluatedItems: false }), 32, /nested 32 deep/],
    ];
    for (const [make, limit, message] of schemas) {
      rulesOf(make(limit));
      assert.throws(() => rulesOf(make(limit + 1)), { code: "INVALID_ARGUMENT", message });
    }
  });

  it("refuse a write whose values take too long together", () => {
    const [rules, cost] = [rulesOf({ uniqueItems: true }), { steps: 0 }];
    const value = Buffer.from(JSON.stringify(list(40_000, (at) => at)));
    assert.equal(rules.violation("k", value, cost), undefined);
    assert.throws(() => list(30, () => rules.violation("k", value, cost)), { code: "BATCH_TOO_LARGE" });
  });
});
