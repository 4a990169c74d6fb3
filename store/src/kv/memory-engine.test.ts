import assert from "node:assert/strict";
import { appendFileSync, readFileSync, readdirSync, writeFileSync } from "node:fs";
import { nodeDisk } from "@rhea/common/env-node";
import { RheaError } from "@rhea/common";
import { folderPerTest } from "@rhea/testkit";
import { describeKvEngine } from "../testing/engine-suite.js";
import { writeRows } from "../testing/kv-rows.js";
import { openMemoryKv } from "./memory-engine.js";

describeKvEngine("memory", (directory) => openMemoryKv({ disk: nodeDisk, directory, rewriteBytes: 4_096 }));

describe("memory engine's journal", () => {
  const inFolder = folderPerTest();
  const file = (): string => inFolder(readdirSync(inFolder()).find((name) => name.startsWith("journal-")) ?? "");
  const open = () => openMemoryKv({ disk: nodeDisk, directory: inFolder() });
  const put = async (key: string): Promise<void> => {
    const engine = await open();
    await writeRows(engine, { [key]: key });
    await engine.close();
  };

  it("cuts a torn tail and keeps what was acknowledged", async () => {
    await put("a");
    await put("b");
    const whole = readFileSync(file());
    appendFileSync(file(), whole.subarray(0, 21));
    const engine = await open();
    assert.equal(engine.get("b")?.toString(), "b");
    await engine.close();
    assert.equal(readFileSync(file()).length, whole.length);
  });

  it("refuses a flipped bit before valid frames, naming file and offset", async () => {
    await put("a");
    await put("b");
    const bytes = readFileSync(file());
    bytes[18] = (bytes[18] ?? 0) ^ 1;
    writeFileSync(file(), bytes);
    await assert.rejects(
      open(),
      (error: unknown) => error instanceof RheaError && error.code === "CORRUPTION" && error.details.offset === 0,
    );
  });
});
