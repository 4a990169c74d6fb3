import assert from "node:assert/strict";
import { silentLogger } from "@rhea/common";
import { folderPerTest } from "@rhea/testkit";
import { openPdKv } from "./open-kv.js";

describe("a PD member's engine", () => {
  const at = folderPerTest();

  for (const [engine, other] of [
    ["leveldb", "memory"],
    ["memory", "leveldb"],
  ] as const)
    it(`stays ${engine}, because ${other} would find no records`, async () => {
      await (await openPdKv(engine, at("data"), silentLogger)).close();
      await assert.rejects(openPdKv(other, at("data"), silentLogger), { code: "INVALID_CONFIG" });
      await (await openPdKv(engine, at("data"), silentLogger)).close();
    });
});
