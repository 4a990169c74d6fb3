import assert from "node:assert/strict";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { writeResultFile } from "./result-file.js";

describe("--result-file", () => {
  it("fits the warnings into a termination message, and counts the rest", async () => {
    const folder = await mkdtemp(join(tmpdir(), "rhea-result-"));
    try {
      await writeResultFile(folder, "result", { id: "p1", time: "now" }, [
        "first",
        ...Array<string>(50).fill("é".repeat(5_000)),
      ]);
      const bytes = await readFile(join(folder, "result"));
      assert.ok(bytes.length < 4_096);
      const { warnings } = JSON.parse(bytes.toString()) as { warnings: string[] };
      assert.deepEqual([warnings[0], warnings.length, warnings.at(-1)], ["first", 5, "47 more omitted"]);
    } finally {
      await rm(folder, { recursive: true });
    }
  });
});
