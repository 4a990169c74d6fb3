import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { folderPerTest } from "@rhea/testkit";
import { commandItems } from "./commands.mjs";
import { crdItems } from "./crds.mjs";
import { errorItems } from "./errors.mjs";
import { exportItems } from "./libraries.mjs";
import { metricItems } from "./metrics.mjs";
import { compareReports, declarationReport, listReport, protoReport } from "./reports.mjs";
import { settingItems } from "./settings.mjs";

/** @import { Report } from "./reports.mjs" */

describe("the check of the public surface @slow", () => {
  const inFolder = folderPerTest();

  // Only buf looks at the file's extension.
  const generate = (/** @type {Report} */ report) =>
    compareReports(inFolder(), { "a.binpb": report }, { write: true }).join("\n");
  const check = (/** @type {Report} */ report) =>
    compareReports(inFolder(), { "a.binpb": report }, { write: false }).join("\n");

  function assertBreaks(/** @type {Report} */ report, /** @type {string} */ finding) {
    for (const output of [generate(report), check(report)]) assert.ok(output.includes(finding), output);
  }

  function assertAdds(/** @type {Report} */ report) {
    assert.match(check(report), /run npm run generate/);
    assert.deepEqual([generate(report), check(report)], ["", ""]);
  }

  for (const [collect, item] of /** @type {const} */ ([
    [commandItems, "kubectl rhea status"],
    [commandItems, "rheactl put --ttl"],
    [commandItems, "rhea --once"],
    [settingItems, "rhea-store engine: memory"],
    [metricItems, "rhea_store_log_syncs_total: counter"],
    [metricItems, "rhea_pd_stores{state}"],
    [metricItems, "rhea_cluster_ready{namespace}"],
    [errorItems, "LOCKED: exit 3, gRPC 9"],
    [crdItems, "RheaCluster spec.users[].name: string"],
    [() => exportItems([{ specifier: "@rhea/raft/core", types: "" }]), "@rhea/raft/core RawNode"],
  ])) {
    it(`records "${item}", and fails on its removal even after regenerating`, async () => {
      const items = await collect();
      const without = listReport(items.filter((other) => other !== item));
      generate(without);
      assertAdds(listReport(items));
      assertBreaks(without, `removed: ${item}`);
    });
  }

  it("records a proto field, and fails on its removal even after regenerating", () => {
    const withFields = (/** @type {string} */ fields) => {
      writeFileSync(inFolder("a.proto"), `syntax = "proto3"; message Put { ${fields} }`);
      return protoReport(inFolder());
    };
    generate(withFields("bytes key = 1;"));
    assertAdds(withFields("bytes key = 1; bytes value = 2;"));
    assertBreaks(withFields("bytes key = 1;"), '"value" on message "Put" was deleted');
  });

  describe("of the libraries", () => {
    const committed = readFileSync(new URL("../../api/libraries.api.md", import.meta.url), "utf8");
    beforeEach(() => generate(declarationReport(committed)));

    for (const [what, from, to, finding] of /** @type {const} */ ([
      ["a removed export", " watchIdentity,", "", "raft exports watchIdentity"],
      ["a removed method", " campaign(): void;", "", "RawNode.campaign"],
      ["a removed member of another workspace's type", " maybeApplied?:", " other?:", "ErrorDetails.maybeApplied"],
      ["a removed overload", "watchIdentity(places", "other(places", "watchIdentity takes 4 arguments"],
      ["a removed alternative", ' | "leaseBased"', "", 'readOnly: "leaseBased"'],
      ["a changed parameter", "term(index: number", "term(index: string", "Storage.term(argument 1): number"],
      ["a new required parameter", " campaign()", " campaign(force: boolean)", "campaign takes 0 arguments"],
      ["a method that is no longer optional", "hasConfChange?", "hasConfChange", "Storage.hasConfChange is optional"],
      ["a new method to implement", "hasConfChange?", "flush(): void; hasConfChange?", "newly required: Storage.flush"],
    ])) {
      it(`fails on ${what}`, () => assertBreaks(declarationReport(committed.replaceAll(from, to)), finding));
    }

    it("accepts a renamed class only with its old name as an alias, and with all its members", () => {
      const renamed = committed.replace(/\bRawNode\b/g, "CoreNode");
      const aliased = renamed.replace(/^ +CoreNode\b/gm, "$&,\n$& as RawNode");
      assertBreaks(declarationReport(renamed), "exports RawNode");
      assertBreaks(declarationReport(aliased.replaceAll(" campaign(): void;", "")), "RawNode.campaign");
      assertAdds(declarationReport(aliased));
    });

    for (const [what, from, to] of /** @type {const} */ ([
      ["an optional parameter", " campaign()", " campaign(force?: boolean)"],
      ["an optional method", "hasConfChange?", "flush?(): void; hasConfChange?"],
      ["a renamed parameter", "term(index:", "term(at:"],
      ["options that extend the old ones", "options?: CallOptions", "options?: WriteOptions"],
    ])) {
      it(`records ${what}`, () => assertAdds(declarationReport(committed.replaceAll(from, to))));
    }
  });
});
