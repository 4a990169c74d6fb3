import assert from "node:assert/strict";
import { readFileSync, readdirSync, writeFileSync } from "node:fs";
import { Readable } from "node:stream";
import { RheaError } from "@rhea/common";
import type { Admin, RheaClient } from "@rhea/client";
import { folderPerTest } from "@rhea/testkit";
import { rheactl } from "../testing/command-run.js";
import { fakeClient } from "../testing/fake-client.js";

describe("rheactl export", () => {
  const inFolder = folderPerTest();
  let client: RheaClient;
  const run = (line: string) => rheactl(`${line} --no-counters`, { cwd: inFolder(), connect: async () => client });
  const saved = () => readdirSync(inFolder()).map((name) => [name, readFileSync(inFolder(name), "utf8")]);

  beforeEach(() => {
    writeFileSync(inFolder("out"), "earlier");
    client = {
      ...fakeClient(new Map([["a", Buffer.from("1")]])),
      async *sequences() {
        yield { key: Buffer.of(0xff), next: 7 };
      },
    };
  });

  it("writes the same lines to standard output or a file, and says what they lack", async () => {
    const lines = '{"key":"a","value":"1"}\n{"sequenceBase64":"/w==","next":7}\n';
    const summary = "exported 1 keys and 1 sequences; not included: etcd keyspaces, locks, cluster settings\n";
    assert.deepEqual(await run("export"), { code: 0, out: lines, err: summary });
    assert.deepEqual(await run("export out"), { code: 0, out: summary, err: "" });
    assert.deepEqual(saved(), [["out", lines]]);
  });

  it("keeps the earlier file when the cluster fails midway", async () => {
    client.iterator = async function* () {
      yield { key: Buffer.from("a"), value: Buffer.alloc(100_000, "x") };
      throw new RheaError("UNAVAILABLE", "no store answers");
    };
    assert.equal((await run("export out")).code, 4);
    assert.deepEqual(saved(), [["out", "earlier"]]);
  });

  it("refuses a directory, a missing folder and YAML", async () => {
    for (const rest of [".", "missing/out", "-o yaml"]) assert.equal((await run(`export ${rest}`)).code, 2, rest);
  });

  it("fails for the kept data of a keyspace", async () => {
    const [startKey, endKey] = ["a/", "a0"].map((key) => Buffer.from(`\xff\xffetcd/${key}`, "latin1"));
    const close = () => undefined;
    const kept = { list: async () => [{ id: 3, region: { startKey, endKey } }], rows: () => Readable.from([]), close };
    const { err } = await rheactl("kept export 127.0.0.1:1 3", {
      connectAdmin: async () => ({ keptOn: () => kept, close }) as unknown as Admin,
    });
    assert.match(err, /^error OPERATION_REFUSED: kept 3 holds the etcd keyspace a,/);
  });
});
