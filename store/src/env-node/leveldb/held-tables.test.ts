import assert from "node:assert/strict";
import { rmSync, writeFileSync } from "node:fs";
import { folderPerTest } from "@rhea/testkit";
import { HeldTables } from "./held-tables.js";

describe("held tables", () => {
  const inFolder = folderPerTest();

  it("are closed once they are deleted, when there are too many, and at the end", async () => {
    const tables = new HeldTables();
    const files: { fd: number }[] = [];
    for (let n = 0; n < 33; n++) {
      writeFileSync(inFolder(`${n}.ldb`), "");
      files.push(await tables.hold(inFolder(`${n}.ldb`)));
    }
    const closed = () => files.flatMap(({ fd }, n) => (fd === -1 ? [n] : []));
    rmSync(inFolder("5.ldb"));
    await tables.releaseDeleted();
    assert.deepEqual(closed(), [0, 5]);
    await tables.close();
    assert.equal(closed().length, 33);
  });
});
