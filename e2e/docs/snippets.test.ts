/** Compiles and runs the snippets of documents. README.md here has the rules for writing one. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { freeAddresses } from "../harness/hand-cluster.js";
import { suiteCluster } from "../harness/local-cluster.js";
import { blocksOf, inClone, prepareFolder, type Block } from "../harness/page.js";
import { killAll, run } from "../harness/process.js";
import { prebuiltRelease } from "../harness/release.js";
import { untilReplicated } from "../harness/tls-cluster.js";

const PAGES = [
  "client/README.md",
  "docs/guides/from-rheakv.md",
  "docs/guides/transactions.md",
  "docs/guides/snapshots.md",
  "docs/guides/watch.md",
];
const TSC = inClone("node_modules/@typescript/native/bin/tsc");
const STRICT = ["--strict", "--noUncheckedIndexedAccess", "--skipLibCheck", "--ignoreConfig"];
const FOR_NODE = ["--module", "nodenext", "--target", "es2025", "--lib", "es2025", "--types", "node"];
/** Printed before each snippet. */
const SEPARATOR = "--- line ";

/** Runs the snippets one after the other. It exits by force, so that a snippet need not close all that it opens. */
const mainOf = (snippets: readonly Block[], pd: string): string => `
  const { connect } = await import("@rhea/client/env-node");
  globalThis.kv = await connect({ pd: ["${pd}"], timeoutMs: 60_000 });
  for (const line of [${snippets.map(({ line }) => line).join()}]) {
    console.log("${SEPARATOR}" + line);
    await import("./" + line + ".mjs");
  }
  process.stdout.write("", () => process.exit(0));`;

/** What a snippet says that it prints; anything if it does not say. */
function claimOf({ code }: Block): RegExp {
  const lines = [...code.matchAll(/\/\/ => (.*)$/gm)].map(([, text = ""]) => `${text}\n`);
  const literals = lines.join("").split("...");
  const pattern = literals.map((text) => RegExp.escape(text)).join(".*");
  return lines.length === 0 ? /^/ : new RegExp(`^${pattern}$`);
}

describe("the snippets of", function () {
  this.timeout(400_000);
  afterEach(killAll);
  const cluster = suiteCluster("docs", 3, { procedures: { paths: [inClone("examples/procedures")] } });

  before("write the libraries' declarations", async () => {
    if (prebuiltRelease() !== undefined) return; // its build has written them
    const { code, out } = await run(TSC, ["--build", "--noCheck", inClone("embedded")], { timeoutMs: 300_000 });
    assert.equal(code, 0, out);
  });

  for (const page of PAGES) {
    it(`${page} compile, run, and print what they say`, async () => {
      const blocks = blocksOf(page);
      const snippets = blocks.filter(({ language, file }) => language === "ts" && file === "");
      assert.ok(snippets.length > 0);
      const unchecked = blocks.filter((block) => !snippets.includes(block) && block.file === "");
      assert.deepEqual(unchecked, []);

      await untilReplicated(await cluster.start());
      const [pd = ""] = cluster.running?.status().pd ?? [];
      const ports = (await freeAddresses(3)).map((address) => address.split(":")[1] ?? "");
      const here = (code: string): string =>
        code.replace(/127\.0\.0\.1:7400|\b818([123])\b/g, (_, node?: string) => ports[Number(node) - 1] ?? pd);
      const save = (name: string, text: string): string => {
        writeFileSync(join(cluster.folder, name), text);
        return join(cluster.folder, name);
      };
      const main = save("main.mjs", prepareFolder(cluster.folder) + mainOf(snippets, pd));
      for (const { file, code } of blocks) if (file !== "") save(file, here(code));
      // With empty lines in front, the compiler's messages have the line numbers of the page.
      const sources = snippets.map(({ line, code }) => save(`${line}.mts`, "\n".repeat(line) + here(code)));
      const given = save("given.d.ts", 'declare const kv: import("@rhea/client").RheaClient;');

      const compiled = await run(TSC, [...STRICT, ...FOR_NODE, given, ...sources], { timeoutMs: 120_000 });
      assert.equal(compiled.code, 0, `${page}:\n${compiled.out}`);
      const { code, out, err } = await run(main, [], { timeoutMs: 120_000 });
      assert.equal(code, 0, `${page}:\n${out}${err}`);
      const outputs = out.split(new RegExp(`^${SEPARATOR}\\d+\n`, "m")).slice(1);
      assert.equal(outputs.length, snippets.length, out);
      for (const [i, snippet] of snippets.entries())
        assert.match(outputs[i]!, claimOf(snippet), `${page}:${snippet.line} printed:\n${outputs[i]}`);
    });
  }
});
