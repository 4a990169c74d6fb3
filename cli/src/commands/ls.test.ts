import assert from "node:assert/strict";
import type { Admin, RheaClient, ScanOptions } from "@rhea/client";
import { RheaError } from "@rhea/common";
import * as fc from "fast-check";
import { rheactl } from "../testing/command-run.js";

/** Runs `ls` on these Latin-1 keys, and counts the keys that it reads. */
async function ls(keys: readonly string[], args: readonly string[], granted = [""]) {
  const sorted = [...new Set(keys)].sort();
  let keysRead = 0;
  const scan = async ({ prefix = "", start = "", limit, returnValue }: ScanOptions) => {
    const [under = "", from = ""] = [prefix, start].map((bound) => Buffer.from(bound).toString("latin1"));
    assert.equal(returnValue, false);
    if (!granted.some((one) => under.startsWith(one))) throw new RheaError("PERMISSION_DENIED", "no grant");
    const page = sorted.filter((key) => key.startsWith(under) && key >= from).slice(0, limit);
    keysRead += page.length;
    return page.map((key) => ({ key: Buffer.from(key, "latin1") }));
  };
  const user = { grants: granted.map((prefix) => ({ prefix })) };
  const admin = { clusterInfo: async () => ({ user }), close: () => undefined } as unknown as Admin;
  const client = { scan, close: async () => undefined } as unknown as RheaClient;
  const target = { pd: ["pd:1"], stores: [], timeoutMs: 1, tls: { caFile: "", certFile: "", keyFile: "" } };
  const result = await rheactl(["ls", ...args], {
    target,
    connect: async () => client,
    connectAdmin: async () => admin,
  });
  return { ...result, lines: result.out.split("\n").slice(0, -1), keysRead };
}

describe("rheactl ls", () => {
  it("lists each child once, for any keys and delimiter @slow", async () => {
    const text = (maxLength: number) => fc.string({ unit: fc.constantFrom("a", "/", "0", ":"), maxLength });
    const keys = fc.array(text(6).filter(Boolean), { maxLength: 300, size: "max" });
    const property = fc.property(keys, text(2), fc.constantFrom("/", "::"), async (all, prefix, delimiter) => {
      const child = new RegExp(`^${prefix}.*?(${delimiter}|$)`);
      const expected = new Set(all.toSorted().flatMap((key) => child.exec(key)?.[0] ?? []));
      assert.deepEqual((await ls(all, [prefix, "--delimiter", delimiter])).lines, [...expected]);
    });
    await fc.assert(property, { numRuns: 30 });
  });

  it("skips subtrees", async () => {
    const keys = ["a/", "b/"].flatMap((parent) => Array.from({ length: 1_000 }, (_, at) => `${parent}${at}`));
    const { lines, keysRead } = await ls([...keys, "c"], []);
    assert.deepEqual([lines, keysRead < 50], [["a/", "b/", "c"], true]);
  });

  it("tells keys from prefixes in JSON, and keeps binary names", async () => {
    const { lines } = await ls(["a/", "a/b", "a/\xff/1"], ["a/", "-o", "json"]);
    assert.deepEqual(lines, ['{"key":"a/"}', '{"key":"a/b"}', '{"prefixBase64":"YS//Lw=="}']);
  });

  it("shows a user the way to its grants, and nothing beside them", async () => {
    const keys = ["shared/1", "teams/a/1", "teams/a/x/1", "teams/b/1", "teams/secret/1", "top"];
    const granted = ["teams/b/", "teams/a/", "teams/a/x/", "shared/", "empty/"];
    const root = await ls(keys, [], granted);
    assert.deepEqual(root.lines, ["shared/", "teams/"]);
    assert.match(root.err, /only what you may read/);
    assert.deepEqual((await ls(keys, ["teams/"], granted)).lines, ["teams/a/", "teams/b/"]);
    assert.equal((await ls(keys, ["teams/a/"], granted)).err, "");
    assert.match((await ls(keys, ["teams/secret/"], granted)).err, /PERMISSION_DENIED/);
  });

  it("refuses an empty delimiter", async () => {
    assert.match((await ls([], ["--delimiter", ""])).err, /INVALID_ARGUMENT.*--delimiter is empty/);
  });
});
