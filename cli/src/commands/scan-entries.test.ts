import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import type { IteratorOptions } from "@rhea/client";
import { RheaError } from "@rhea/common";
import { folderPerTest } from "@rhea/testkit";
import { fakeClient } from "../testing/fake-client.js";
import { rheactl } from "../testing/command-run.js";

/** Returns the exit code, and whether each pass asked for one instant. `failure` ends the first pass. */
async function passesOf(line: string, failure?: "SNAPSHOT_EXPIRED", cwd = ".") {
  const passes: boolean[] = [];
  async function* iterator(options?: IteratorOptions) {
    const code = passes.push(options?.consistent === true) === 1 ? failure : undefined;
    yield { key: Buffer.from("a"), value: Buffer.from(String(passes.length)) };
    if (code !== undefined) throw new RheaError(code, "scripted");
  }
  const { code } = await rheactl(line, { cwd, connect: async () => ({ ...fakeClient(new Map()), iterator }) });
  return [code, passes];
}

describe("the entries of scan and export", () => {
  const inFolder = folderPerTest();

  for (const line of ["scan", "export --no-sequences --no-counters"]) {
    it(`are of one instant, unless the user opts out  (${line})`, async () => {
      assert.deepEqual(await passesOf(line), [0, [true]]);
      assert.deepEqual(await passesOf(`${line} --no-consistent`), [0, [false]]);
    });
  }

  it("start again in a file when the snapshot is lost, and fail on standard output", async () => {
    assert.deepEqual(await passesOf("export out --no-sequences --no-counters", "SNAPSHOT_EXPIRED", inFolder()), [
      0,
      [true, true],
    ]);
    assert.deepEqual(JSON.parse(readFileSync(inFolder("out"), "utf8")), { key: "a", value: "2" });
    assert.deepEqual(await passesOf("export --no-sequences --no-counters", "SNAPSHOT_EXPIRED"), [10, [true]]);
  });
});
