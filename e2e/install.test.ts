/** The package `rhea`, installed into an empty folder in both documented ways. The git URL installs the last commit. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { pathToFileURL } from "node:url";
import { folderPerTest } from "@rhea/testkit";
import { COMMONJS_COMPILER, commonJsProgram } from "./harness/commonjs.js";
import { checkDashboard } from "./harness/dashboard.js";
import { freeAddresses } from "./harness/hand-cluster.js";
import { inClone } from "./harness/page.js";

const { version } = JSON.parse(readFileSync(inClone("package.json"), "utf8")) as { version: string };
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

  async function installAndUse(source: string): Promise<void> {
    const folder = at("my project");
    const command = (name: string, ...args: string[]) => exec(folder, `node_modules/.bin/${name}`, ...args);
    mkdirSync(folder);
    writeFileSync(`${folder}/package.json`, "{}");
    exec(folder, "npm", "install", "--prefer-offline", "--no-audit", "--no-fund", source);
    for (const name of ["rhea", "rheactl", "kubectl-rhea", "rhea-store", "rhea-pd"])
      assert.equal(command(name, "--version"), `${version}\n`, name);
    assert.match(readFileSync(`${folder}/node_modules/rhea/dist/THIRD_PARTY_NOTICES`, "utf8"), /^@grpc\/grpc-js /m);
    writeFileSync(`${folder}/main.ts`, commonJsProgram("rhea", "rhea"));
    exec(folder, process.execPath, ...COMMONJS_COMPILER, "main.ts");

    const [pd = ""] = await freeAddresses(1);
    try {
      command("rhea", "--once", "--port-base", pd.split(":")[1]!);
      assert.ok(existsSync(`${folder}/.rhea`));
      command("rheactl", "put", "a", "1");
      assert.equal(command("rheactl", "get", "a").trim(), "1");
      assert.equal(exec(folder, process.execPath, "main.js", pd, "30000"), "1\n");
      await checkDashboard(`${folder}/node_modules/.bin/rheactl`, ["--pd", pd, "dashboard"], {
        "api/keys": /"key":"a"/,
      });
    } finally {
      command("rhea", "--stop");
    }
  }

  it("the tarball of npm pack", async () => {
    const printed = exec(inClone(""), "npm", "pack", "--silent", "--pack-destination", at());
    assert.equal(printed, `rhea-${version}.tgz\n`);
    await installAndUse(at(printed.trim()));
  });

  it("a git URL", async () => {
    await installAndUse(`git+${pathToFileURL(inClone("")).href}`);
  });
});
