/**
 * The package `rhea`, installed into an empty folder in each documented way. The fresh clone and the git URL install
 * the last commit.
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync, globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { pathToFileURL } from "node:url";
import { folderPerTest } from "@rhea/testkit";
import { COMMONJS_COMPILER, commonJsProgram } from "./harness/commonjs.js";
import { checkDashboard } from "./harness/dashboard.js";
import { freeAddresses } from "./harness/hand-cluster.js";
import { launch } from "./harness/process.js";
import { inClone } from "./harness/page.js";
import { prebuiltRelease } from "./harness/release.js";
import { checkS3Client } from "./harness/s3-client.js";

const { version } = JSON.parse(readFileSync(inClone("package.json"), "utf8")) as { version: string };
const TARBALL = `rhea-${version}.tgz`;
const USER_ENVIRONMENT = {
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(?:RHEA_|NODE_OPTIONS$)/.test(name))),
  RHEA_CACHE_DIR: "",
};

function exec(cwd: string, program: string, ...args: string[]): string {
  const result = spawnSync(program, args, { cwd, env: USER_ENVIRONMENT, encoding: "utf8", timeout: 400_000 });
  assert.equal(result.status, 0, `${program} ${args.join(" ")}\n${result.stdout}${result.stderr}`);
  return result.stdout;
}

describe("the package rhea serves a put when it is installed from", function () {
  this.timeout(600_000);
  const at = folderPerTest();

  function pack(clone: string): string {
    const printed = exec(clone, "npm", "pack", "--silent", "--pack-destination", at());
    assert.equal(printed, `${TARBALL}\n`);
    return at(TARBALL);
  }

  async function installAndUse(source: string, { isGlobal = false } = {}): Promise<void> {
    // A global install puts packages into PREFIX/lib/node_modules, where a program in PREFIX/lib finds them.
    const folder = isGlobal ? at("my prefix/lib") : at("my project");
    const bin = isGlobal ? at("my prefix/bin") : `${folder}/node_modules/.bin`;
    const location = isGlobal ? ["--global", "--prefix", at("my prefix")] : [];
    const command = (name: string, ...args: string[]) => exec(folder, `${bin}/${name}`, ...args);
    mkdirSync(folder, { recursive: true });
    writeFileSync(`${folder}/package.json`, "{}");
    exec(folder, "npm", "install", ...location, "--prefer-offline", "--no-audit", "--no-fund", source);
    for (const name of ["rhea", "rheactl", "kubectl-rhea", "rhea-store", "rhea-pd", "rhea-gateway"])
      assert.equal(command(name, "--version"), `${version}\n`, name);
    assert.match(readFileSync(`${folder}/node_modules/rhea/dist/THIRD_PARTY_NOTICES`, "utf8"), /^@grpc\/grpc-js /m);
    const binaries = globSync("node_modules/**/classic-level/prebuilds/*/rhea-*.node", { cwd: folder });
    assert.equal(binaries.length, 1, "it has installed its build of the binding, which needs a C++ compiler");
    await checkS3Client(`${bin}/rheactl`);
    writeFileSync(`${folder}/main.ts`, commonJsProgram("rhea", "rhea"));
    exec(folder, process.execPath, ...COMMONJS_COMPILER, "--skipDefaultLibCheck", "main.ts");

    const [pd = ""] = await freeAddresses(1);
    try {
      command("rhea", "--once", "--port-base", pd.split(":")[1]!);
      assert.ok(existsSync(`${folder}/.rhea`));
      command("rheactl", "put", "a", "1");
      assert.equal(command("rheactl", "get", "a").trim(), "1");
      assert.equal(exec(folder, process.execPath, "main.js", pd, "30000"), "1\n");
      const gateway = launch(`${bin}/rhea-gateway`, ["--pd", pd, "--address", "127.0.0.1:0"]);
      const served = gateway.says(/url (\S+),/).then(async ([, url = ""]) => (await fetch(`${url}/v1/kv/a`)).text());
      assert.equal(await served.finally(() => gateway.stop("SIGTERM")), "1");
      await checkDashboard(`${bin}/rheactl`, ["--pd", pd, "dashboard"], {
        "api/keys": /"key":"a"/,
      });
    } finally {
      command("rhea", "--stop");
    }
  }

  /** As if npm had skipped the install script of a package without compiled binaries. */
  async function useWithoutBinding(folder: string): Promise<void> {
    const bin = `${folder}/node_modules/.bin`;
    const builds = () => globSync("node_modules/**/prebuilds/*/rhea-*.node", { cwd: folder });
    for (const path of builds()) rmSync(`${folder}/${path}`);
    const env = { ...USER_ENVIRONMENT, CXX: "no-compiler" };
    const attempt = (name: string, ...args: string[]) =>
      spawnSync(`${bin}/${name}`, args, { cwd: folder, env, encoding: "utf8", timeout: 120_000 });
    const ports = ["--address", "127.0.0.1:0", "--status-address", "127.0.0.1:0"];
    const pdFlags = ["--name", "pd", "--data-dir", at("pd"), "--initial-state", "new", "--insecure", ...ports];
    for (const { status, stderr } of [attempt("rhea"), attempt("rhea-pd", ...pdFlags)]) {
      assert.notEqual(status, 0);
      assert.match(stderr, /needs the C\+\+ compiler no-compiler/);
    }

    rmSync(`${folder}/.rhea`, { recursive: true });
    const [pd = ""] = await freeAddresses(1);
    const rhea = launch(`${bin}/rhea`, ["--port-base", pd.split(":")[1]!], undefined, {
      cwd: folder,
      env: { CXX: env.CXX },
    });
    try {
      const [, dataDir = ""] = await rhea.says(/settings are in (\S+)[^]*THROWAWAY cluster/, 120_000);
      exec(folder, `${bin}/rheactl`, "put", "a", "2");
      assert.equal(exec(folder, `${bin}/rheactl`, "--pd", pd, "get", "a").trim(), "2");
      await rhea.stop("SIGINT");
      assert.deepEqual(
        [dataDir, `${folder}/.rhea`].filter((path) => existsSync(path)),
        [],
      );
    } finally {
      await rhea.stop("SIGKILL");
    }

    const server = launch(`${bin}/rhea-pd`, pdFlags);
    await server.says(/ready: /, 300_000).finally(() => server.stop("SIGTERM"));
    assert.equal(builds().length, 1, "the first start with a compiler builds the binding");
  }

  function tarball(): string {
    const release = prebuiltRelease();
    return release === undefined ? pack(inClone("")) : `${release}/${TARBALL}`;
  }

  it("the tarball of npm pack", () => installAndUse(tarball()));

  it("that tarball without a compiler, as a throwaway cluster @long", async () => {
    await installAndUse(tarball());
    await useWithoutBinding(at("my project"));
  });

  it("npm pack in a fresh clone, globally @long", async () => {
    exec(at(), "git", "clone", "--quiet", inClone(""), "clone");
    await installAndUse(pack(at("clone")), { isGlobal: true });
  });

  it("a git URL @long", async () => {
    await installAndUse(`git+${pathToFileURL(inClone("")).href}`);
  });
});
