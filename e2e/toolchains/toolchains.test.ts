/** The packed libraries in an application outside the clone, under the tools of `tools/package.json`. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { VERSION } from "@rhea/common";
import { embed } from "@rhea/embedded";
import { build } from "esbuild";
import { freeAddresses } from "../harness/hand-cluster.js";
import { inClone } from "../harness/page.js";
import { INSTALL, NO_REGISTRY, packedTarballs } from "../harness/release.js";
import { CLIENT, ESM_IMPORTS, REQUIRES, SEEN, TEST, TYPED, USE } from "./applications.js";

const FORMATS = [
  { format: "cjs", outfile: "main.cjs", banner: "" },
  {
    format: "esm",
    outfile: "main.mjs",
    banner: 'import { createRequire } from "node:module"; const require = createRequire(import.meta.url);',
  },
] as const;

describe("the packed libraries in an application (skipped if no registry answers) @long", function () {
  this.timeout(600_000);
  let root = "";
  let runs = 0;
  const at = (...path: string[]) => join(root, ...path);

  /** Runs a program in a folder, with a new data folder and a free address in its environment. */
  async function exec(folder: string, program: string, ...args: string[]) {
    const [ADDRESS] = await freeAddresses(1);
    const env = { ...process.env, NODE_OPTIONS: "", NO_COLOR: "1", ADDRESS, FOLDER: at(`data-${++runs}`) };
    return new Promise<{ failed: boolean; said: string }>((resolve) => {
      execFile(
        program,
        args,
        { cwd: at(folder), env, timeout: 300_000, killSignal: "SIGKILL" },
        (error, stdout, stderr) => resolve({ failed: error !== null, said: stdout + stderr }),
      );
    });
  }
  async function node(folder: string, ...args: string[]): Promise<string> {
    const { failed, said } = await exec(folder, process.execPath, ...args);
    assert.ok(!failed, said);
    return said;
  }
  function addInputs(folder: string): void {
    mkdirSync(at(folder), { recursive: true });
    writeFileSync(at(folder, "node.yaml"), "insecure: true\nlogLevel: info\n");
    copyFileSync(inClone("examples/procedures/move.mjs"), at(folder, "move.mjs"));
  }

  before(async function () {
    root = mkdtempSync(join(tmpdir(), "rhea-toolchains-"));
    addInputs("app");
    for (const file of ["package.json", "package-lock.json"])
      copyFileSync(inClone(`e2e/toolchains/tools/${file}`), at("app", file));
    const packed = packedTarballs(root);
    const tarballs = ["client", "embedded", "raft"].map((name) => `${packed}/rhea-${name}-${VERSION}.tgz`);
    const { failed, said } = await exec("app", "npm", ...INSTALL, "--include=dev", "--fetch-retries=0", ...tarballs);
    if (failed && NO_REGISTRY.test(said)) this.skip();
    assert.ok(!failed, said);
  });
  after(() => rmSync(root, { recursive: true, force: true }));

  const jest = ["node_modules/jest/bin/jest.js", "--runInBand", "--no-watchman", "--cacheDirectory=cache"];

  it("work in Jest without any configuration", async () => {
    writeFileSync(at("app/common.test.js"), REQUIRES + TEST);
    assert.match(await node("app", ...jest, "common.test.js"), /Tests: +1 passed/);
  });

  it("work in Jest as ES modules", async () => {
    writeFileSync(at("app/module.test.mjs"), ESM_IMPORTS + TEST);
    const flags = ["--experimental-vm-modules", ...jest, "--testMatch=**/module.test.mjs"];
    assert.match(await node("app", ...flags), /Tests: +1 passed/);
  });

  for (const pool of ["forks", "vmThreads"]) {
    it(`work in Vitest's pool ${pool}`, async () => {
      writeFileSync(at("app/vite.test.mjs"), ESM_IMPORTS + TEST);
      const flags = ["run", "--globals", `--pool=${pool}`, "vite.test.mjs"];
      assert.match(await node("app", "node_modules/vitest/vitest.mjs", ...flags), /Tests +1 passed/);
    });
  }

  // TypeScript 5 is the last that has `node10` without a deprecation.
  for (const [compiler, module, moduleResolution, files] of [
    ["5", "commonjs", "node10", ["typed.ts"]],
    ["5", "node16", "node16", ["typed.cts", "typed.mts"]],
    ["7", "nodenext", "nodenext", ["typed.cts", "typed.mts"]],
    ["7", "esnext", "bundler", ["typed.ts"]],
  ] as const) {
    it(`type-check without skipLibCheck in TypeScript ${compiler} under ${moduleResolution}`, async () => {
      for (const file of files) writeFileSync(at("app", file), TYPED);
      const options = { module, moduleResolution, target: "es2022", strict: true, noEmit: true, types: ["node"] };
      // The declarations of pino and winston need `esModuleInterop`.
      const compilerOptions = { ...options, esModuleInterop: true, skipDefaultLibCheck: true };
      writeFileSync(at("app/tsconfig.check.json"), JSON.stringify({ compilerOptions, files }));
      const tsc = compiler === "5" ? "node_modules/typescript" : inClone("node_modules/@typescript/native");
      assert.equal(await node("app", `${tsc}/bin/tsc`, "-p", "tsconfig.check.json"), "");
    });
  }

  for (const { format, outfile, banner } of FORMATS) {
    const bundle = async (contents: string, folder: string, external: string[]): Promise<void> => {
      const stdin = { contents, resolveDir: at("app") };
      const options = { bundle: true, platform: "node", format, banner: { js: banner }, external } as const;
      const { warnings } = await build({ ...options, stdin, outfile: at(folder, outfile), logLevel: "silent" });
      assert.deepEqual(warnings, []);
    };

    it(`give a client that runs without node_modules in esbuild's format ${format}`, async () => {
      await bundle(CLIENT, "client", []);
      const storeEngineOptions = { rocksDBOptions: { dbPath: at(`db-${format}`) }, serverAddress: { port: 0 } };
      const store = await embed({ insecure: true, logLevel: "error", storeEngineOptions });
      try {
        assert.equal(await node("client", outfile, store.address ?? ""), "v KEY_TOO_LARGE\n");
      } finally {
        await store.close();
      }
    });

    it(`need only the external package that the README names in esbuild's format ${format}`, async () => {
      const [, external = ""] = /--external:([\w-]+)/.exec(readFileSync(inClone("embedded/README.md"), "utf8")) ?? [];
      const folder = `all-${format}`;
      addInputs(folder);
      mkdirSync(at(folder, "node_modules"));
      symlinkSync(at("app/node_modules", external), at(folder, "node_modules", external));
      const main = "use(process.env.FOLDER, process.env.ADDRESS).then((seen) => console.log(seen));";
      await bundle(ESM_IMPORTS + USE + main, folder, [external]);
      assert.match(await node(folder, outfile), new RegExp(`^${SEEN}$`, "m"));
    });
  }

  const LOGGERS = {
    console: ["console", /^becameLeader \{ groupId: 2,/m],
    winston: [
      'require("winston").createLogger({ transports: [new (require("winston").transports.Console)()] })',
      /^\{(?=.*"level":"info")(?=.*"message":"becameLeader")(?=.*"groupId":1,)/m,
    ],
    pino: ['require("pino")()', /^\{"level":30,.*"groupId":1,.*"msg":"becameLeader"/m],
  } as const;
  for (const [name, [logger, line]] of Object.entries(LOGGERS)) {
    it(`write messages and fields to ${name}`, async () => {
      const main = `use(process.env.FOLDER, process.env.ADDRESS, ${logger}).then((seen) => console.log(seen));`;
      writeFileSync(at("app/logger.cjs"), REQUIRES + USE + main);
      const said = await node("app", "logger.cjs");
      assert.match(said, new RegExp(`^${SEEN}$`, "m"));
      assert.match(said, line);
      assert.doesNotMatch(said, /Warning/);
    });
  }
});
