import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { folderPerTest } from "@rhea/testkit";
import { scratchFiles } from "./scratch-files.js";

describe("scratchFiles", () => {
  const folder = folderPerTest();

  it("reads blocks back from a file that has no name", async () => {
    const file = await scratchFiles(folder()).createFile();
    const [first, second] = [await file.append(Buffer.from("one")), await file.append(Buffer.from("three"))];
    assert.deepEqual([String(await second()), String(await first())], ["three", "one"]);
    assert.deepEqual(readdirSync(folder()), []);
    await file.close();
    await file.close();
  });

  it("names a directory that it cannot use", async () => {
    await assert.rejects(scratchFiles(join(folder(), "absent")).createFile(), { message: /absent.*--scratch-dir/ });
  });
});
