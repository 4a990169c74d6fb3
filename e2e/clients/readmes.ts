/** Runs the program in each client's README, whose `text` block is its output, and the test fixture after it. */
import assert from "node:assert/strict";
import { cpSync, mkdirSync, mkdtempSync, symlinkSync, writeFileSync } from "node:fs";
import { basename, delimiter, join } from "node:path";
import { PYTHON, go, output } from "../harness/clients.js";
import { blocksOf, inClone } from "../harness/page.js";

const GIT_MODULE = "rhea.invalid/rhea.git/clients/go";

/** A PATH on which `rhea` is that of this clone, for the READMEs' fixtures. */
function pathWithRhea(folder: string): string {
  const bin = mkdtempSync(join(folder, "bin-"));
  symlinkSync(inClone("operator/bin/rhea.mjs"), join(bin, "rhea"));
  return `${bin}${delimiter}${process.env["PATH"] ?? ""}`;
}

async function runExample(language: string, url: string, run: (code: string) => Promise<string>): Promise<void> {
  const blocks = blocksOf(`clients/${language}/README.md`).slice(0, 2);
  assert.equal(blocks.map((block) => block.language).join(), `${language},text`);
  const [program = "", printed] = blocks.map(({ code }) => code);
  assert.equal(await run(program.replace("http://127.0.0.1:7480", url)), printed);
}

export async function runGoReadme(folder: string, url: string): Promise<void> {
  const [repository, app] = [join(folder, "rhea"), join(folder, "app")];
  cpSync(inClone("clients/go"), join(repository, "clients/go"), { recursive: true });
  const author = ["-c", "user.name=test", "-c", "user.email=test@rhea.invalid", "-c", "commit.gpgSign=false"];
  const commitAll = async () => {
    await output(["git", "add", "."], repository);
    await output(["git", ...author, "commit", "-m", "test"], repository);
  };
  await output(["git", "init", "-b", "main"], repository);
  await commitAll();
  // Go takes no file URL, so Git maps a reserved name to the folder.
  const env = {
    GOPROXY: "direct",
    GOPRIVATE: "rhea.invalid",
    GOMODCACHE: join(folder, "modules"),
    GIT_ALLOW_PROTOCOL: "https:file",
    GIT_CONFIG_COUNT: "1",
    GIT_CONFIG_KEY_0: `url.file://${repository}.insteadOf`,
    GIT_CONFIG_VALUE_0: "https://rhea.invalid/rhea",
  };
  mkdirSync(app);
  await go(["mod", "init", "app"], app, env);
  await go(["mod", "edit", "-replace", `rhea/clients/go=${GIT_MODULE}@main`], app, env);
  await runExample("go", url, async (code) => {
    writeFileSync(join(app, "main.go"), code);
    await go(["mod", "tidy"], app, env);
    return go(["run", "."], app, env);
  });
  const [fixture, ...others] = blocksOf("clients/go/README.md").slice(2);
  assert.deepEqual(others, []);
  writeFileSync(join(app, "main_test.go"), fixture?.code ?? "");
  assert.match(await go(["test", "-v", "."], app, { ...env, PATH: pathWithRhea(folder) }), /PASS: TestPut/);

  await go(["-C", "clients/go", "mod", "edit", "-module", GIT_MODULE], repository, env);
  await commitAll();
  await runThroughLibrary(folder, env);
}

/** Runs a program that knows only a library, which wraps the client. */
async function runThroughLibrary(folder: string, env: Record<string, string>): Promise<void> {
  const [library, user] = [join(folder, "library"), join(folder, "user")];
  const sources = {
    [library]: `package library\nimport rhea "${GIT_MODULE}"\nvar Flags = rhea.Prefix("flags/")`,
    [user]: `package main\nimport ("fmt"; "library")\nfunc main() { fmt.Print(library.Flags.Prefix) }`,
  };
  for (const [module, source] of Object.entries(sources)) {
    mkdirSync(module);
    writeFileSync(join(module, "source.go"), source);
    await go(["mod", "init", basename(module)], module, env);
    await (module === user
      ? go(["mod", "edit", "-replace", `library=${library}`], user, env)
      : go(["get", `${GIT_MODULE}@main`], library, env));
    await go(["mod", "tidy"], module, env);
  }
  assert.equal(await go(["run", "."], user, env), "flags/");
}

export async function runPythonReadme(folder: string, env: NodeJS.ProcessEnv, url: string): Promise<void> {
  await runExample("python", url, (code) => output([PYTHON, "-c", code], folder, env));
  const [fixture, ...others] = blocksOf("clients/python/README.md").slice(2);
  assert.deepEqual(others, []);
  writeFileSync(join(folder, "test_readme.py"), fixture?.code ?? "");
  const pytest = [PYTHON, "-m", "pytest", "test_readme.py"];
  assert.match(await output(pytest, folder, { ...env, PATH: pathWithRhea(folder) }), /1 passed/);
}
