import assert from "node:assert/strict";
import { folderPerTest } from "@rhea/testkit";
import { Database } from "./database.js";

describe("a LevelDB database", () => {
  const inFolder = folderPerTest();

  it("writes at most one batch while an asynchronous get holds its snapshot", async () => {
    const database = await Database.open(inFolder(), {});
    let written = 0;
    const reading = database.getMany(Array<string>(50_000).fill("a")).then(() => written);
    const writes = Array.from({ length: 5 }, () => {
      const batch = database.batch();
      batch.put("a", Buffer.from("v"));
      return database.write(batch, { sync: false }).then(() => written++);
    });
    const [overlapped] = await Promise.all([reading, ...writes]);
    await database.close();
    assert.ok(overlapped <= 1, `${overlapped} batches`);
  });
});
