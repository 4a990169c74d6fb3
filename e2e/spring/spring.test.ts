/** The Spring Boot starter and the JUnit extension: their own tests, their example and their READMEs. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { globSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { createInterface } from "node:readline";
import { SMALL_JVM, buildJava, hasJavaTools } from "../harness/java.js";
import { blocksOf, inClone } from "../harness/page.js";
import { buildExample } from "./example.js";

const MODULES = ["junit", "spring-boot-starter"];
const read = (path: string) => readFileSync(inClone(path), "utf8");

describe("the READMEs for Spring Boot and JUnit", () => {
  it("show only code of the example, which has under 40 lines", () => {
    const unindented = (text: string) => text.replaceAll(/^ +/gm, "");
    const files = globSync("examples/spring/{pom.xml,src/**/*.*}", { cwd: inClone(".") });
    const example = unindented(files.map(read).join(""));
    for (const module of MODULES) {
      const blocks = blocksOf(`clients/java/${module}/README.md`);
      assert.notEqual(blocks.length, 0);
      for (const { code, line } of blocks) assert.ok(example.includes(unindented(code)), `${module}, line ${line}`);
    }
    assert.ok(read("examples/spring/src/main/java/example/Billing.java").trimEnd().split("\n").length < 40);
  });
});

describe("Spring Boot and JUnit (needs .ci/install java)", function () {
  this.timeout(600_000);
  let folder: string;
  let env: NodeJS.ProcessEnv;

  before(function () {
    folder = mkdtempSync(join(tmpdir(), "rhea-spring-"));
    if (!hasJavaTools()) this.skip();
    symlinkSync(inClone("operator/bin/rhea.mjs"), join(folder, "rhea"));
    env = { PATH: `${folder}${delimiter}${process.env["PATH"] ?? ""}`, JAVA_TOOL_OPTIONS: SMALL_JVM.join(" ") };
  });
  after(() => rmSync(folder, { recursive: true, force: true }));

  it("pass their modules' tests", async () => {
    const java = await buildJava();
    const args = ["-pl", MODULES.join(), "-Dtest=EphemeralRheaIT,StarterIT", "surefire:test"];
    const output = await java.maven(args, join(java.tree, "clients/java"), env);
    assert.equal(output.match(/Tests run: [1-9]\d*, Failures: 0, Errors: 0, Skipped: 0$/gm)?.length, MODULES.length);
  });

  it("build, test and run the example as its README says", async () => {
    const [commands = "", shown = ""] = blocksOf("examples/spring/README.md").map(({ code }) => code.trim());
    const [[, ...goals] = [], [program = "", ...args] = []] = commands.split("\n").map((line) => line.split(" "));
    const project = join(folder, "billing");
    // A CI job's login for the real cluster must not reach the test's.
    const login = { RHEA_TOKEN_FILE: join(folder, "absent"), RHEA_USER: "deploy.billing" };
    const { output } = await buildExample(project, goals, { env: { ...env, ...login } });
    assert.match(output, /Tests run: 1, Failures: 0, Errors: 0, Skipped: 0$/m);

    const service = spawn(program, args, { cwd: project, env: { ...process.env, ...env } });
    const ended = once(service, "close");
    let said = "";
    service.stderr.on("data", (chunk) => (said += String(chunk)));
    try {
      for await (const line of createInterface(service.stdout)) {
        said += `${line}\n`;
        if (line.startsWith("Run 2 ")) break;
      }
    } finally {
      service.stdout.resume();
      service.kill();
      await ended;
    }
    assert.ok(said.includes(`${shown}\nRun 2 `), said);
  });
});
