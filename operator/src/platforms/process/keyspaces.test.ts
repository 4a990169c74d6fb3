import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { folderPerTest } from "@rhea/testkit";
import type { RheaKeyspace } from "../../api/index.js";
import { LocalJobs } from "./backups/local-jobs.js";
import { LocalKeyspaces } from "./keyspaces.js";
import { layoutOf } from "./layout.js";
import type { Platform } from "./platform.js";

const keyspace = (spec: object) => ({ metadata: { name: "a" }, spec }) as RheaKeyspace;
const ignore = () => undefined;

describe("a local keyspace's restore", () => {
  const inFolder = folderPerTest();

  for (const [removed, documents] of Object.entries({ restoreFrom: [keyspace({})], "its document": [] }))
    it(`stops when ${removed} is removed @slow`, async () => {
      const [layout, script] = [layoutOf(inFolder("data")), inFolder("endless.mjs")];
      mkdirSync(layout.logsDir, { recursive: true });
      writeFileSync(script, "setInterval(() => {}, 1000);");
      const jobs = new LocalJobs({ layout, script, baseDir: inFolder(), onEvent: ignore, onEnd: ignore });
      const state = { keyspaces: ["a"], accepted: { spec: { backup: { destination: { directory: { path: "b" } } } } } };
      const platform = { state, update: ignore, admin: { keyspaces: { describe: ignore } } };
      const keyspaces = new LocalKeyspaces(platform as unknown as Platform, layout, jobs, ignore);
      try {
        await keyspaces.accept([keyspace({ restoreFrom: {} })]);
        await keyspaces.applyNext();
        await keyspaces.accept([keyspace({ restoreFrom: {}, quota: "1Gi" })]);
        assert.equal(jobs.state("restore.a").kind, "running");
        await keyspaces.accept(documents);
        assert.notEqual(jobs.state("restore.a").kind, "running");
      } finally {
        await jobs.stopAll();
      }
    });
});
