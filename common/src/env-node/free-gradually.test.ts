import assert from "node:assert/strict";
import { closeSync, existsSync, fstatSync, linkSync, mkdtempSync, openSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { nodeDisk } from "./disk.js";

describe("removing a file gradually", () => {
  let root: string;
  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), "rhea-free-"));
  });
  afterEach(() => rmSync(root, { recursive: true, force: true }));

  for (const hasLink of [false, true])
    it(hasLink ? "leaves another hard link whole" : "frees it in steps, and accepts an absent one", async () => {
      const path = join(root, "segment");
      writeFileSync(path, Buffer.alloc(5 << 20));
      if (hasLink) linkSync(path, `${path}.copy`);
      const fd = openSync(path, "r");
      try {
        for (let count = 0; count < 2; count++) await nodeDisk.remove(path, { gradually: true });
        assert.deepEqual([existsSync(path), fstatSync(fd).size >> 20], [false, hasLink ? 5 : 1]);
      } finally {
        closeSync(fd);
      }
    });
});
