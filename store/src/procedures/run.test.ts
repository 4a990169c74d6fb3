import assert from "node:assert/strict";
import { compileProcedures } from "./compile.js";
import { runProcedure, type Outcome } from "./run.js";

const HEAD = 'export const name = "p", version = 1;';
const compile = (text: string) => compileProcedures([{ file: "p.mjs", text }])[0]!;
/** The body is on line 2. */
const moduleOf = (body: string, top = "") => `${HEAD} ${top}\nexport function run([a, b], args) { ${body} }`;
const ROWS = [
  { key: "a", value: Buffer.from("é") },
  { key: "b", value: Buffer.of(0xff, 0) },
];
const outcomeOf = (body: string, args = "", top = ""): Outcome =>
  runProcedure(compile(moduleOf(body, top)).code, ROWS, Buffer.from(args));
const said = (outcome: Outcome) => (outcome.kind === "done" ? outcome.result?.toString() : `failed: ${outcome.why}`);
const run = (...how: Parameters<typeof outcomeOf>) => said(outcomeOf(...how)) ?? "";

describe("a procedure", () => {
  it("reads its own writes, and gives the last one of each key", () => {
    const outcome = outcomeOf(`
      const seen = [a.key, a.get(), b.get({ encoding: "latin1" })];
      a.put("x"); a.delete(); b.put("\\xfe", { encoding: "latin1", ttlMs: 5 });
      return JSON.stringify([...seen, a.get(), b.get({ encoding: "latin1" })])`);
    assert.deepEqual(JSON.parse(said(outcome) ?? ""), ["a", "é", "\xff\0", null, "\xfe"]);
    assert.deepEqual(outcome.kind === "done" && outcome.writes, [
      { key: "a", value: undefined, ttlMs: Infinity },
      { key: "b", value: Buffer.of(0xfe), ttlMs: 5 },
    ]);
  });

  it("sees one row for a key that is named twice", () => {
    const { code } = compile(moduleOf('a.put("new"); return b.get()'));
    assert.equal(said(runProcedure(code, [ROWS[0]!, ROWS[0]!], Buffer.of())), "new");
  });

  for (const body of [
    "let s = 0; outer: for (let i = 0; i < 5; i++) for (const j of [1, 2]) { if (i === 3) continue outer; s += i * j } return s",
    "let i = 0\n do i++\n while (i < 3)\n while (i < 9) i += 2 // more\n return/* a */`${i}:${`${i + 1}`}`",
    "const f = (x, { y = x + 1 } = {}, ...z) => ({ x, y, z }); return [f(1), f(1, { y: 5 }, 2)]",
    "const l = [1], o = {}; l[l.length] = 2; l[0]++; (l[1]) += 3; [l[3], { k: o['x'] = 7 }] = [4, {}]; l[5] ??= o[0, 'x']; for (l[6] of [8]); for (const k in 0, o) l.length -= 0; return [l, l[0] < l[1], 'x'in o]",
    "let n = 5, s = '7'; n -= s; n <<= 2; const o = { a: [1] }; delete o['b']; return [n, -s, +s, ~n, typeof s, !s, n % 3, (n, 2) * 3, o?.['a']?.[0], o['a']['at'](0), String(1n << 3n)]",
    "const l = new Array(1000).fill('1'); return [l.map(Number), l.map(JSON.parse).map(JSON.stringify), l.map((_, i) => l.slice(i, i + 1))]",
    "let s = '', n = 0; for (let i = 0; i < 2000; i++) s += 'some line\\n'; for (let p = 0; (p = s.indexOf('\\n', p) + 1); ) n++; return n",
    "const o = {}; o['valueOf'] = 1; return [o, Object.assign({ a: 1 }, null, { toString: 2 }, 'x'), Object.assign([1], [2, 3])]",
    "return [[1, 3, 2].sort((x, y) => (x < y ? -1 : 0)), Object.fromEntries(new Map([[1, 2]])), Object.fromEntries([]) instanceof Object, 'a'.concat(1)]",
    "try { throw new RangeError('r') } catch (e) { return [e.name, String(e), `${new Error('e')}`] }",
    "switch (1 + 1) { case 1: return 'no'; case 1 + 1: default: return g() } function g() { return typeof'a'+1 }",
    "class E extends Error { #n = 1; static k = 2; constructor(m) { super(m); this.name = 'E' } get n() { return this.#n } }" +
      "try { throw new E('m') } catch (e) { return [e.name, e.message, e.n, E.k, e instanceof Error] } finally { }",
    "try { JSON.parse('{') } catch (e) { return e instanceof SyntaxError }",
    "return [[10, 9, undefined, 1].sort(), [[2, 'a'], [1, 'b'], [2, 'c'], [1, 'd']].sort((x, y) => x[0] - y[0])]",
    "const m = new Map([[1, 2]]); return [[...m.set(3, 4)], [...new Set('aba')], Array.from({ length: 2 }, (_, i) => i)]",
    "return [new Array(2).fill(0), [] instanceof Array, String(BigInt('12') * 2n), Number('3'), 'a,b'.split(',').join('-')]",
    "const o = { Date: 1, get x() { return this.Date } }; for (const k in o) o.Date += k; return Object.entries({ ...o })",
  ]) {
    it(`computes what Node does: ${body.slice(0, 50)}`, () => {
      const expression = `JSON.stringify((() => { ${body} })())`;
      assert.equal(run(`return ${expression}`), (0, eval)(expression));
    });
  }

  it("keeps nothing from one call to the next", () => {
    const places = [
      "Math",
      "JSON",
      "Object.prototype",
      "[].map",
      "[].values().next",
      "a.get",
      "TypeError",
      "Map",
      "[].at",
    ];
    const { code } = compile(
      moduleOf(
        `const places = [${places.join().replace("Object.prototype", 'Object["prototype"]')}];
        let found = calls++ + places.filter((place) => place.left).length;
        for (const place of places) try { place.left = true } catch {}
        try { found += left() } catch {}
        try { left = () => 1 } catch {}
        try { Set = 1; found++ } catch {}
        return String(found)`,
        "let calls = 0;",
      ),
    );
    for (let i = 0; i < 2; i++) assert.equal(said(runProcedure(code, ROWS, Buffer.of())), "0");
  });

  it("finds nothing that differs between machines", () => {
    const absent = [
      'Math["random"]',
      'Math["sin"]',
      '"".localeCompare',
      '"".toUpperCase',
      '"".match',
      "(1).toLocaleString",
    ];
    absent.push("new Error().stack", "a.get.constructor", "[].map.constructor", "[].values().map", "new Set().union");
    for (const one of [...absent, "process", "Atomics"]) assert.equal(run(`return typeof ${one}`), "undefined", one);
  });

  it("fails in its own words, never in those of the engine", () => {
    assert.equal(run("throw new TypeError('mine')"), "failed: mine");
    assert.equal(run("throw 'x'.repeat(5000)").length, "failed: ".length + 1_024);
    assert.equal(run("throw { get message() { for (;;); } }"), "failed: it threw without a message");
    assert.equal(run("\n\nnull.x"), "failed: TypeError near line 4");
    assert.equal(run("try { JSON.parse(args) } catch ({ message }) { return message }"), "SyntaxError near line 2");
  });

  for (const [body, why] of [
    ["b.get()", /not UTF-8/],
    ["a.put(5)", /number given/],
    ["a.put('\\ud800')", /cannot hold/],
    ["a.put('€', { encoding: 'latin1' })", /cannot hold/],
    ["a.put('', { ttl: 5 })", /nothing but encoding and ttlMs/],
    ["a.put('', { ttlMs: 0.5 })", /ttlMs must be/],
    ["a.put.x; ({ ...a, put: a.put }).put('')", /a key of the call/],
    ["return 5", /returned number/],
    ["return 'é'.repeat(40000)", /result has 80000 bytes/],
    ["a.put('x'.repeat(150000)); b.put('x'.repeat(150000))", /writes 300000 bytes/],
  ] as const) {
    it(`is refused ${body}`, () => assert.match(run(body), why));
  }

  const deep = "[".repeat(20_000) + "]".repeat(20_000);
  for (const [body, args, why] of [
    ["for (;;);", "", /more than 25000 steps, near line 2/],
    ["for (;;) try { while (true); } catch {} finally { continue }", "", /steps/],
    ["try { do {} while (true) } catch {}", "", /steps/],
    ["const f = () => f(); try { f() } catch {} return 'went on'", "", /more than 64 deep/],
    ["const f = (n) => n && f(n - 1) + f(n - 1); f(50)", "", /steps/],
    ["'x'.repeat(args)", "500000000", /steps/],
    ["'x'.padEnd(args)", "500000000", /steps/],
    ["new Array(Number(args)).fill(0)", "1000000000", /steps/],
    ["Array.from(JSON.parse(args))", '{"length":"4e9"}', /steps/],
    ["new Array(1000).fill(args).join()", "x".repeat(60_000), /steps/],
    ["const l = []; l[args] = 1", "4000000000", /steps/],
    ["const l = []; l[args] = 4e9", "length", /steps/],
    ["const l = []; [l[JSON.parse(args)]] = [1]", "[4000000000]", /steps/],
    ["const l = []; l.length = args", "30000000", /steps/],
    ["const l = new Array(20000); for (let i = 0; i < 9; i++) [...l.values()]", "", /steps/],
    ["const l = new Array(1000).fill(0); for (let i = 0; i < 999; i++) for (const k in l) break", "", /steps/],
    ["'a'.repeat(200000).includes(args)", `${"a".repeat(3_000)}b${"a".repeat(3_000)}`, /steps/],
    ["new Array(9000).fill(args + 'a').indexOf(args + 'b')", "a".repeat(60_000), /steps/],
    ["const [x, y] = [args + 'a', args + 'b']; for (let i = 0; i < 9000; i++) x < y", "a".repeat(60_000), /steps/],
    ["for (let i = 0; i < 999; i++) args - i", "9".repeat(60_000), /steps/],
    ["for (let i = 0; i < 999; i++) Math.max(i, args)", "9".repeat(60_000), /steps/],
    ["new Array(2000).fill(0).join(JSON.parse(args))", `["${"a".repeat(60_000)}"]`, /steps/],
    ["new Set(Array.from({ length: 9000 }).keys())", "", /steps/],
    ["for (let i = 0n; i < 3n; i++) i < args", "9".repeat(60_000), /steps/],
    ["Object.assign([1.5], JSON.parse(args))", '{"length":33000000}', /steps/],
    ["for (let i = 0; i < 9000; i++) ({})[args] = 1", "1023", /steps/],
    ["const p = 'x'.repeat(17000); Object.fromEntries(Array.from({ length: 200 }, (_, i) => [p + i, 1]))", "", /steps/],
    ["const p = 'x'.repeat(17000); for (let i = 0; i < 200; i++) ({ [p + i]: 1 })", "", /steps/],
    ["1n << BigInt(args)", "1000000000", /shifted by more than/],
    ["for (let s = 'x'; ; ) s += s", "", /a string has more than/],
    ["for (let s = ['x']; ; ) s = [...s, ...s]", "", /steps/],
    ["for (let s = ['x']; ; ) s = s.concat(s)", "", /steps/],
    ["for (let n = 3n; ; ) n *= n", "", /BigInt has more than/],
    ["BigInt(args)", "9".repeat(6_000), /BigInt has more than/],
    ["JSON.stringify(JSON.parse(args))", deep, /more than 64 levels/],
    ["let o = []; for (let i = 0; i < 5000; i++) o = [o]; String(o)", "", /more than 64 levels/],
  ] as const) {
    it(`is stopped in ${body}, after the same steps each time`, () => {
      const outcome = outcomeOf(body, args);
      assert.match(said(outcome) ?? "", why);
      assert.deepEqual(outcomeOf(body, args), outcome);
    });
  }

  it("is stopped before a long string is made into a list", () => {
    const before = process.memoryUsage().heapUsed;
    assert.match(run("Object.entries('x'.repeat(500000))"), /steps/);
    assert.ok(process.memoryUsage().heapUsed - before < 20 << 20);
  });

  // If this fails, replicas of different builds would disagree on which calls fail: the change takes a feature level.
  it("takes the steps that it always has", () => {
    const code =
      'return (k, s) => { $r.enter(); $r.step(1); k[0].put($r.made(k[0].get() + s)); const x = JSON.parse(s); return [...$r.spread(x)].sort().map(String).join("-").repeat(64); };';
    assert.equal(runProcedure(code, ROWS, Buffer.from("[3,1,2]")).steps, 36.92822265625);
  });
});

describe("a module of a procedure", () => {
  for (const [text, why] of [
    [moduleOf("return )"), /p\.mjs:2: Unexpected token/],
    [moduleOf("/*\n*/ Date.now()"), /p\.mjs:3: Date is not available/],
    [moduleOf("Math.random()"), /p\.mjs:2: Math\.random is not available/],
    [moduleOf("({ $r })"), /\$r is not available/],
    [moduleOf("(async () => 1)()"), /async/],
    [moduleOf("const [first, ...rest] = args"), /not available in destructuring/],
    [moduleOf("parseInt(args)"), /write Number\.parseInt/],
    [moduleOf("args.replace('a', 'b')"), /no method is called replace/],
    [moduleOf("/a/"), /regular expressions/],
    [moduleOf("2 ** 0.5"), /\*\* is not available/],
    [moduleOf("", 'import fs from "node:fs";'), /p\.mjs:1: .*imports nothing/],
    [moduleOf("", "for (;;);"), /top level fails: it takes more than/],
    [moduleOf(`"${"x".repeat(40_000)}"`), /bytes once compiled/],
    [moduleOf("").replace("version = 1", "version = 0"), /version must be/],
    [HEAD, /export function run/],
  ] as const) {
    it(`is refused at start: ${why.source}`, () =>
      assert.throws(() => compile(text), { code: "INVALID_CONFIG", message: why }));
  }

  it("is refused beside another of the same name and version", () => {
    const twins = ["a.mjs", "b.mjs"].map((file) => ({ file, text: moduleOf("") }));
    assert.throws(() => compileProcedures(twins), { message: /b\.mjs: p@1 is in a\.mjs too/ });
  });
});
