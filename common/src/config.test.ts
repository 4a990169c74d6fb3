import assert from "node:assert/strict";
import { loadConfig, type ConfigSchema } from "./config.js";
import { RheaError } from "./errors.js";

const schema = {
  name: { type: "string", required: true, format: "name", doc: "the process's name" },
  "raft.tickMs": { type: "integer", default: 100, min: 10, max: 1000, doc: "ms per tick" },
  engine: { type: "string", default: "leveldb", values: ["leveldb", "memory"], doc: "where data live" },
  pd: { type: "strings", default: [], format: "address", doc: "addresses" },
  labels: { type: "map", default: {}, doc: "where it runs" },
  "kept.ms": { type: "integer", doc: "ms to keep" },
  cacheBytes: { type: "integer", doc: "bytes of cache" },
  verbose: { type: "boolean", default: false, doc: "say more" },
} as const satisfies ConfigSchema;

function load(
  text: string,
  argv: string[] = [],
  env: Record<string, string> = {},
): ReturnType<typeof loadConfig<typeof schema>> {
  return loadConfig(schema, { file: { name: "store.yaml", text }, argv, env });
}
function refusal(run: () => unknown): RheaError {
  try {
    run();
  } catch (error) {
    assert(error instanceof RheaError);
    assert.equal(error.code, "INVALID_CONFIG");
    return error;
  }
  return assert.fail("was accepted");
}

describe("loadConfig", () => {
  it("takes flag over environment over file over default", () => {
    const text = "name: a\nraft: { tickMs: 50 }\npd: [x:1, y:2]\nlabels: { zone: z1 }\n";
    assert.equal(load(text)["raft.tickMs"], 50);
    assert.equal(load(text, [], { RHEA_RAFT_TICK_MS: "60" })["raft.tickMs"], 60);
    assert.equal(load(text, ["--raft.tick-ms=70", "--verbose"], { RHEA_RAFT_TICK_MS: "60" })["raft.tickMs"], 70);
    assert.deepEqual(load(text).pd, ["x:1", "y:2"]);
    assert.deepEqual(load("name: a", ["--labels", "zone=z2,rack=r"]).labels, { zone: "z2", rack: "r" });
    assert.equal(load("name: a", ["--verbose"]).verbose, true);
    assert.equal(load("name: a").engine, "leveldb");
  });

  it("reads sizes and durations alike in the file, flags and the environment", () => {
    for (const config of [
      load("name: a\ncacheBytes: 1.5Gi\nkept: { ms: 1h30m }"),
      load("name: a", ["--cache-bytes=1.5Gi", "--kept.ms", "1h30m"]),
      load("name: a", [], { RHEA_CACHE_BYTES: "1.5Gi", RHEA_KEPT_MS: "1h30m" }),
    ])
      assert.deepEqual([config.cacheBytes, config["kept.ms"]], [1_610_612_736, 5_400_000]);
  });

  it("names a wrong unit, and checks the range after conversion", () => {
    assert.throws(() => load("cacheBytes: 5m"), /store\.yaml:1:13: .*"m" is not a unit of size/);
    assert.throws(() => load("name: a", ["--kept.ms=5Mi"]), /--kept\.ms: .*"Mi" is not a unit of time/);
    assert.throws(() => load("raft.tickMs: 2s"), /in 10\.\.1000 \(it is 2000\)/);
  });

  it("combines several documents, unless they set the same key", () => {
    assert.equal(load("---\nname: a\n---\nengine: memory\n---\n").engine, "memory");
    assert.throws(() => load("name: a\n---\nname: b"), /store\.yaml:3:1: "name" is set twice/);
  });

  it("keeps an equals sign in the value of a label", () => {
    assert.deepEqual(load("name: a", ["--labels", "a=b=c"]).labels, { a: "b=c" });
  });

  it("reads the same or names the cause, whichever space of a file is a no-break space", () => {
    const text =
      '# a b\nname: a # c\nraft:\n  tickMs: 50 \n  \npd:\n  - x:1\n  - "y:2" \nlabels:\n  a: b # c\n  d: e\nkept: { ms: 1 }\n--- \n';
    for (const { index } of text.matchAll(/ /g)) {
      const changed = `${text.slice(0, index)}\u00a0${text.slice(index + 1)}`;
      if (/#.*$/.test(text.slice(0, index))) assert.deepEqual(load(changed), load(text));
      else assert.throws(() => load(changed), /U\+00A0/, JSON.stringify(changed));
    }
  });

  it("names file, line, column and the allowed values", () => {
    const error = refusal(() => load("name: a\nraft:\n  tickMs: 5\n"));
    assert.match(error.message, /^store\.yaml:3:11: "raft\.tickMs" must be a whole number in 10\.\.1000/);
    assert.deepEqual([error.details.line, error.details.column], [3, 11]);
    assert.match(refusal(() => load("constructor: 1")).message, /^store\.yaml:1:1: unknown key "constructor"/);
    assert.match(
      refusal(() => load("raft.tickMs: 50\nraft: { tickMs: 70 }")).message,
      /2:9: "raft.tickMs" is set twice/,
    );
    assert.match(refusal(() => load("name: [*x]")).message, /^store\.yaml:1:8: .*alias/);
    assert.match(
      refusal(() => load("name: a\nengin: memory\n")).message,
      /^store\.yaml:2:1: unknown key "engin"; known: .*engine/,
    );
    assert.match(refusal(() => load("name: a\nengine: rocks\n")).message, /one of leveldb, memory/);
    assert.match(refusal(() => load("name: [\n")).message, /^store\.yaml:\d+:\d+: /);
    assert.equal(refusal(() => load("name: a\nname: b\n")).message, "store.yaml:2:1: Map keys must be unique");
    assert.match(refusal(() => load("- a\n")).message, /expected a map/);
  });

  it("refuses text that is no name and no address, with what is wanted", () => {
    assert.match(refusal(() => load("name: ''")).message, /^store\.yaml:1:7: "name" must be a name of letters/);
    assert.match(refusal(() => load("name: a", ["--name", "a/b"])).message, /^--name: "a\/b" is not a name of letters/);
    assert.match(refusal(() => load("name: a\npd: [x]")).message, /^store\.yaml:2:5: "pd" must be a list of host:port/);
    assert.match(refusal(() => load("name: a", ["--pd", "x:1,y:65536"])).message, /is not a list of host:port/);
  });

  it("drops no value of a list, and takes no flag for one", () => {
    assert.match(
      refusal(() => load("name: a", ["--pd", "x:1", "--pd", "y:1"])).message,
      /--pd is given more than once/,
    );
    assert.match(refusal(() => load("", ["--name", "--pd=x:1"])).message, /--name has no value before --pd=x:1/);
  });

  it("refuses unknown flags, wrong values and missing keys", () => {
    assert.match(
      refusal(() => load("name: a", ["--nam", "b"])).message,
      /unknown option '--nam' \(Did you mean --name\?\)/,
    );
    assert.match(refusal(() => load("name: a", ["--raft.tick-ms", "soon"])).message, /"soon" is not a whole number/);
    assert.match(refusal(() => load("name: a", [], { RHEA_ENGINE: "x" })).message, /RHEA_ENGINE/);
    assert.match(refusal(() => load("engine: memory")).message, /"name" is missing.*--name.*RHEA_NAME/);
  });
});
