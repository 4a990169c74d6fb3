/** Builds the snippets of the Java client's README in a project of their own, and compares what they print. */
import assert from "node:assert/strict";
import { globSync, mkdirSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import type { RheaClient } from "@rhea/client";
import { policyCallsOf } from "@rhea/proto";
import { output } from "../harness/clients.js";
import { SMALL_JVM, buildJava } from "../harness/java.js";
import { blocksOf } from "../harness/page.js";
import { LONG_MS } from "./scenario.js";

const README_URL = "http://127.0.0.1:7480";

/** Rhea's parent names the plugins that were downloaded. The client's jar comes from a repository, as for a user. */
const pomWith = (dependency: string): string => `<project>
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>io.rheakv</groupId><artifactId>rhea-parent</artifactId>${/<version>.*/.exec(dependency)?.[0]}
    <relativePath/>
  </parent>
  <artifactId>app</artifactId>
  <dependencies>${dependency}</dependencies>
</project>`;

const programWith = (snippets: readonly string[]): string => `import io.rheakv.client.*;
void main() throws Exception {
  try (var kv = RheaClient.builder().endpoints("${README_URL}").build()) {
    ${snippets.map((snippet) => `{\n${snippet}}`).join("\n")}
  }
}`;

export async function runJavaReadme(folder: string, kv: RheaClient, url: string): Promise<void> {
  const blocks = blocksOf("clients/java/README.md");
  assert.match(blocks.map(({ language }) => language).join(), /^xml(,java,text)+$/);
  const codeIn = (wanted: string) => blocks.filter(({ language }) => language === wanted).map(({ code }) => code);
  const [program = "", ...snippets] = codeIn("java");
  const sources = { Hello: program, Snippets: programWith(snippets) };
  mkdirSync(join(folder, "src/main/java"), { recursive: true });
  writeFileSync(join(folder, "pom.xml"), pomWith(codeIn("xml").join("")));
  for (const [name, source] of Object.entries(sources))
    writeFileSync(join(folder, `src/main/java/${name}.java`), source.replaceAll(README_URL, url));
  const build = await buildJava();
  await build.maven(["compiler:compile"], folder);

  await policyCallsOf(kv).set({ prefix: "flags/", name: "readme", history: { versions: 10, maxAgeMs: LONG_MS } });
  // With no other jar, so the client must bring its own JSON parser.
  const jars = globSync(join(build.tree, "repository/io/rheakv/rhea-client/*/*[0-9].jar"));
  const java = ["java", ...SMALL_JVM, "-cp", ["target/classes", ...jars].join(delimiter)];
  let printed = "";
  for (const name of Object.keys(sources)) printed += await output([...java, name], folder);
  assert.equal(printed, codeIn("text").join(""));
}
