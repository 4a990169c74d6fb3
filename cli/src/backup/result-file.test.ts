import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { folderPerTest } from "@rhea/testkit";
import { writeResultFile } from "./result-file.js";

describe("--result-file", () => {
  const inFolder = folderPerTest();

  it("fits the warnings into a termination message, and counts the rest", async () => {
    await writeResultFile(inFolder(), "result", { id: "p1", time: "now" }, [
      "first",
      ...Array<string>(50).fill("é".repeat(5_000)),
    ]);
    const bytes = await readFile(inFolder("result"));
    assert.ok(bytes.length < 4_096);
    const { warnings } = JSON.parse(bytes.toString()) as { warnings: string[] };
    assert.deepEqual([warnings[0], warnings.length, warnings.at(-1)], ["first", 5, "47 more omitted"]);
  });
});
