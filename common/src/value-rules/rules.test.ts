import assert from "node:assert/strict";
import { RuleCache, areBasicRules, compileRules, keyPatternProblem, storedSchema } from "./index.js";

/** A schema that is a string is the text of a file. */
const rulesOf = (schema: object | string, keys = "*", isYaml = false) =>
  compileRules([{ keys, schema: storedSchema(schema, isYaml) }]);
const reason = (schema: object | string, value: string | Buffer, isYaml = false) =>
  rulesOf(schema, "*", isYaml).violation("k", Buffer.from(value))?.reason;

type Row = readonly [schema: object | string, value: string, reason: RegExp | undefined];

function check(rows: readonly Row[], isYaml = false): void {
  for (const [schema, value, expected] of rows) {
    const found = reason(schema, value, isYaml);
    assert.match(found ?? "passes", expected ?? /^passes$/, `${JSON.stringify(schema)} and ${value}: ${found}`);
  }
}

const PERCENT = { type: "integer", minimum: 0, maximum: 100 };
const draft = (name: string) => ({ $schema: `http://json-schema.org/${name}/schema#` });

describe("rules for values", () => {
  it("read text as a string only where the schema asks for one", () => {
    const untyped = { properties: { percent: PERCENT } };
    const offOr = (other: object) => ({ anyOf: [{ const: "off" }, other] });
    check([
      [PERCENT, "100\n", undefined],
      [PERCENT, "1000", /^it must be <= 100$/],
      [PERCENT, "ten", /^it is not valid JSON: expected a value at line 1, column 1$/],
      [{ enum: ["EUR", "USD"] }, "EUR", undefined],
      [{ enum: ["EUR", "USD"] }, '"EUR"', undefined],
      [{ type: "string", maxLength: 3 }, "123", undefined],
      [{ type: "string", maxLength: 2 }, "😀😀", undefined],
      [{ type: "string", minLength: 2, maxLength: 3, pattern: "." }, "😀", /^it must have 2 to 3 characters$/],
      [{ $ref: "#/$defs/a", $defs: { a: { format: "date" } } }, "2027-01-09", undefined],
      [{ not: { const: "root" } }, "app", undefined],
      [untyped, '{\n"percent":1000,\n}', /a trailing comma at line 2, column 15$/],
      [untyped, '\ufeff{"percent":1000}', /byte order mark/],
      [untyped, '{"percent":1000,"percent":1}', /repeated property name/],
      [untyped, "{} // web", /a comment/],
      [untyped, "", /ends without a value/],
      [{ ...untyped, type: ["object", "string"] }, '{"percent":1000,}', /trailing comma/],
      [offOr({ maximum: 100 }), "off", undefined],
      [offOr({ maximum: 100 }), "+150", /not valid JSON/],
    ]);
    assert.equal(reason(PERCENT, Buffer.of(0xff)), "it is not UTF-8 text");
  });

  it("read YAML if they declare it", () => {
    const schema = { type: "object", additionalProperties: { properties: { port: PERCENT } } };
    check(
      [
        [schema, "# web\na: { port: 80 }\n", undefined],
        [schema, "a: &a { port: 0x50 }\nb: { <<: *a, port: 101 }", /^\/b\/port must be <= 100$/],
        [schema, "a: { port: 100.00000000000000000001 }", /must be integer/],
        [schema, "a: {}\na: {}", /^it is not valid YAML: a repeated key at line 2, column 1$/],
        [schema, "a: {}\n---\nb: { port: 101 }", /a second document/],
        [schema, "a: !vault hunter2", /^it is not valid YAML: an unknown tag at line 1, column 4$/],
        [schema, "a: [", /not valid YAML/],
        [schema, "", /must be object, not null/],
        [{ maximum: 1 }, ".nan", /not finite/],
      ],
      true,
    );
  });

  it("take every draft, with its references and formats", () => {
    const tree = { properties: { n: PERCENT, children: { items: { $ref: "#" } } } };
    check([
      [tree, '{"children":[{"children":[{"n":101}]}]}', /^\/children\/0\/children\/0\/n must be <= 100$/],
      [{ ...draft("draft-04"), maximum: 5, exclusiveMaximum: true }, "5", /must be < 5/],
      [{ ...draft("draft-06"), items: [{ const: 1 }], additionalItems: false }, "[1,2]", /^\/1 is not allowed$/],
      [{ ...draft("draft-07"), $ref: "#/definitions/a", definitions: { a: PERCENT } }, "-1", />= 0/],
      [{ "x-owner": { team: 1 }, type: "string", format: "email" }, "a@", /must have the format "email"/],
      [{ type: "string", format: "url" }, "http://billing:8080/", undefined],
      [{ type: "string", format: "password" }, "a", undefined],
      [{ type: "string", contentEncoding: "base64" }, "***", /must be valid base64/],
      [{ type: "string", contentMediaType: "application/json", contentSchema: PERCENT }, "101", /must be valid/],
      [{ type: "string", contentMediaType: "application/json", contentSchema: PERCENT }, "100", undefined],
    ]);
  });

  it("keep the meaning of what release 0.6.0 took", () => {
    check([
      [{ ...PERCENT, nullable: true }, "null", undefined],
      [{ $defs: { unused: { maximun: 1, $ref: "elsewhere" } } }, "1", undefined],
      [{ items: { ...draft("draft-07"), maximum: 1 } }, "[2]", /<= 1/],
      [{ type: "string", pattern: "(?is)\\A[[:alpha:]].\\z" }, "A\n", undefined],
      [{ dependencies: { a: ["b"] } }, '{"a":1}', /must have the property "b", because it has "a"/],
      [{ required: ["constructor"] }, "{}", /must have the property "constructor"/],
      ['{"properties":{"__proto__":{"type":"integer"}}}', '{"__proto__":"a"}', /must be integer/],
    ]);
  });

  it("compare numbers exactly", () => {
    const int64 = '{"type":"integer","maximum":9223372036854775807}';
    check([
      [{ multipleOf: 0.01 }, "19.99", undefined],
      [{ multipleOf: 0.01 }, "123456789012345678901.99", undefined],
      [{ multipleOf: 0.01 }, "19.990000000000000001", /must be a multiple of 0.01$/],
      [int64, "9223372036854775807", undefined],
      [int64, "9223372036854775808", /must be <= 9223372036854775807$/],
      ["enum: [1234567890123456789]", "1234567890123456700", /one of \[1234567890123456789\]$/],
      [{ maximum: 100 }, "1e999", /<= 100/],
      [{ exclusiveMinimum: 0 }, "1e-999", undefined],
      [{ uniqueItems: true }, "[1234567890123456789,1234567890123456790]", undefined],
      [{ uniqueItems: true }, "[1234567890123456789,12345678901234567890e-1]", /duplicate/],
    ]);
  });

  it("match patterns as JavaScript does", () => {
    const patterns = ["^.+$", "^\\S+$", "^(?!a)(?=.{2}$)\\p{Letter}+$", "^(?!^[-.]*$)[-.\\w]+$", "(?<!a)b", "^a|b$"];
    for (const pattern of patterns)
      for (const text of ["", "EUR\r", "a\u00a0b", "ab", "bé", "-.", "-b", "bbb", "😀"])
        assert.equal(reason({ type: "string", pattern }, text) === undefined, new RegExp(pattern, "u").test(text));
  });

  it("name the cause, and quote no value", () => {
    const optional = { properties: { port: { anyOf: [{ type: "integer", maximum: 9 }, { type: "null" }] } } };
    const kind = (name: string) => ({ properties: { kind: { const: name }, size: { maxLength: name.length } } });
    check([
      [{ type: "string", enum: ["EUR"] }, "EUR\n", /^it ends with a newline, and it must be one of \["EUR"\]$/],
      [{ enum: ["1.10"] }, "1.10", /put it in double quotes/],
      [optional, '{"port":10}', /^\/port must be <= 9$/],
      [optional, '{"port":"hunter"}', /^\/port must be integer, not string, or must be null, not string$/],
      [{ oneOf: [kind("a"), kind("bb")] }, '{"kind":"bb","size":"hunter"}', /^\/size must have at most 2 characters$/],
      [{ unevaluatedProperties: false }, '{"é/":80}', /^\/é~1 is not allowed$/],
      [{ propertyNames: { pattern: "^[a-z]+$" } }, '{"Port":80}', /"Port", whose name must match the pattern/],
      [{ uniqueItems: true }, '[{"a":1,"b":2},{"b":2,"a":1}]', /^it must not have duplicate items$/],
      [{ uniqueItems: true }, '[1,"1",[1],[[1]],{},[],[0],[[]]]', undefined],
    ]);
  });

  it("refuse a schema with a mistake, and name it", () => {
    const refused: [object, RegExp][] = [
      [{ properties: { a: { maximun: 3 } } }, /\/properties\/a\/maximun is an unknown keyword/],
      [{ ...draft("draft-07"), $ref: "#/definitions/a", definitions: { a: { max: 3 } } }, /a\/max is an unknown/],
      [{ type: "int" }, /\/type must be/],
      [{ maximum: "3" }, /\/maximum must be a number/],
      [{ ...draft("draft-07"), prefixItems: [{}] }, /written for draft 2020-12/],
      [draft("draft-03"), /\$schema must name/],
      [{ format: "datetime" }, /did you mean "date-time"/],
      [{ $ref: "https://example.com/a.json" }, /nothing is fetched/],
      [{ $ref: "#/$defs/a" }, /is not in this schema/],
      [{ items: { $ref: "#/$defs/a" }, $defs: { a: { allOf: [{ $ref: "#/$defs/a" }] } } }, /refers to itself/],
      [{ pattern: "(a)\\1" }, /backreference|invalid/i],
      [{ pattern: "a(?!b)" }, /look ahead only/],
    ];
    for (const [schema, message] of refused) {
      assert.throws(() => rulesOf(schema, "*.x"), { code: "INVALID_ARGUMENT", message }, JSON.stringify(schema));
      assert.throws(() => rulesOf(schema, "*.x"), { message: /rule "\*\.x"/ });
    }
  });

  it("match keys as a regular expression would", () => {
    const texts = (letters: string, length: number): string[] =>
      length === 0
        ? [""]
        : ["", ...texts(letters, length - 1).flatMap((rest) => letters.split("").map((c) => c + rest))];
    for (const pattern of texts("a/*", 4).slice(1)) {
      const [rules, expected] = [rulesOf({}, pattern), new RegExp(`^${pattern.replaceAll("*", ".*")}$`)];
      for (const key of texts("a/", 5)) assert.equal(rules.patternFor(key) !== undefined, expected.test(key), pattern);
    }
  });

  it("tell a key pattern that would guard nothing", () => {
    for (const keys of ["**/*.a", "*.{a,b}", "^.*\\.a$", ".*", "a?", "[ab]", "!a", "a|b", "a/", "/a", "app/a", "a "])
      assert.ok(keyPatternProblem("app/", keys), keys);
    assert.match(keyPatternProblem("app", "limit")!, /"applimit"/);
    for (const keys of ["*", "**", "db.*", "a/**", "*/limit", "a b", "c++"])
      assert.equal(keyPatternProblem("app/", keys), undefined, keys);
  });

  it("are compiled once for all copies of a policy, within a bound on memory", () => {
    const copy = (schema: string) => ({ rules: [{ keys: "*", schema }] });
    const cache = new RuleCache(new RuleCache().of(copy("{}")).bytes);
    const first = cache.of(copy("{}"));
    assert.equal(cache.of(copy("{}")), first);
    cache.of(copy("true"));
    assert.notEqual(cache.of(copy("{}")), first);
  });

  it("tell those that stores of level 14 enforce", () => {
    const isBasic = (schema: object, isYaml = false) =>
      areBasicRules([{ keys: "*", schema: storedSchema(schema, isYaml) }]);
    assert.ok(isBasic({ title: "a", properties: { format: PERCENT, b: { pattern: "^a{1,9}$" } }, required: ["b"] }));
    assert.ok(!isBasic(PERCENT, true));
    const newer = [{ format: "uri" }, { $ref: "#" }, { "x-a": 1 }, { pattern: "^(?!a)" }, draft("draft-07")];
    for (const items of [...newer, { description: "a".repeat(16 << 10) }, { enum: [] }])
      assert.ok(!isBasic({ items }), Object.keys(items).join());
  });
});
