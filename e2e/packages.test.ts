/** The tarballs of `npm run packages`, each installed alone in an empty folder. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { copyFileSync, existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { resolve } from "node:path";
import { folderPerTest } from "@rhea/testkit";
import { COMMONJS_COMPILER, commonJsProgram } from "./harness/commonjs.js";
import { checkDashboard } from "./harness/dashboard.js";
import { freeAddresses } from "./harness/hand-cluster.js";
import { inClone } from "./harness/page.js";
import { INSTALL, NO_REGISTRY, packedTarballs } from "./harness/release.js";
import { checkS3Client } from "./harness/s3-client.js";

const { version } = JSON.parse(readFileSync(inClone("package.json"), "utf8")) as { version: string };
/** npm has their programs, for Linux. */
const NODES = process.platform === "linux" ? ["20.19.0", "22.12.0", "24.0.0"] : [];
const NODE_CACHE = resolve(process.env["XDG_CACHE_HOME"] ?? `${homedir()}/.cache`, "rhea-test-nodes");

/**
 * Plain JavaScript, which the compiler checks too. A line that is expected to be wrong shows that the types are not
 * `any`.
 */
const PROGRAMS = {
  client: `
    export { RheaError } from "@rhea/client";
    import { connect } from "@rhea/client";
    /** @param {string} address */
    export const open = (address) => connect({ stores: [address] });
    // @ts-expect-error
    () => open("").then((kv) => kv.put(1, 2));`,
  raft: `
    import { parsePeer } from "@rhea/raft";
    import { RheaError } from "@rhea/raft/common";
    import { startRaftServer } from "@rhea/raft/env-node";
    const server = await startRaftServer({ address: process.argv[2] ?? "", dataDirectory: "data", join: true, groups: [] });
    await server.close();
    try { parsePeer("?"); } catch (error) { console.log(error instanceof RheaError && error.code); }
    // @ts-expect-error
    () => new RheaError("NO_SUCH_CODE", "");`,
  embedded: `
    import { writeFileSync } from "node:fs";
    import { embed, readOptions, RheaError } from "@rhea/embedded";
    import * as client from "../client/main.mjs";
    writeFileSync("a.yaml", "storeEngineOptions: { rocksDBOptions: { dbPath: data }, serverAddress: { port: 0 } }");
    const kv = await embed({ ...readOptions("a.yaml"), procedures: ["move.mjs"] });
    await kv.put("a", "1");
    await kv.put("from", "5");
    const watch = await kv.watch({ key: "to" });
    await kv.delete("to").then(() => kv.execute({ name: "move", version: 1, keys: ["from", "to"], args: "3" }));
    let moved;
    for await (const { value } of watch) if ((moved = value)) break;
    const outside = await client.open(kv.address ?? "");
    const error = await kv.put("", "").catch((thrown) => thrown);
    console.log(String(await outside.get("a")), error instanceof RheaError, error instanceof client.RheaError, String(moved));
    await outside.close();
    await kv.close();
    // @ts-expect-error
    () => kv.get(1);`,
};

describe("npm run packages", function () {
  this.timeout(600_000);
  const at = folderPerTest();

  function exec(folder: string, program: string, ...args: string[]) {
    const { status, stdout, stderr } = spawnSync(program, args, {
      cwd: at(folder),
      encoding: "utf8",
      timeout: 120_000,
    });
    return { status, said: stdout + stderr };
  }
  const node = (folder: string, ...args: string[]) => exec(folder, process.execPath, ...args);

  /** Installs a Node once, into the user's cache directory. */
  function installNode(wanted: string): string {
    const [folder, name] = [`node-${wanted}`, `node-linux-${process.arch}`];
    const cached = `${NODE_CACHE}/${name}-${wanted}`;
    if (existsSync(cached)) return cached;
    mkdirSync(at(folder));
    const { status, said } = exec(folder, "npm", ...INSTALL, `${name}@${wanted}`);
    assert.equal(status, 0, said);
    mkdirSync(NODE_CACHE, { recursive: true });
    copyFileSync(at(folder, "node_modules", name, "bin/node"), `${cached}.${process.pid}`);
    renameSync(`${cached}.${process.pid}`, cached);
    return cached;
  }

  async function useAll(program: string): Promise<void> {
    rmSync(at("raft/data"), { recursive: true, force: true });
    const raft = exec("raft", program, "main.mjs", ...(await freeAddresses(1)));
    assert.deepEqual({ program, ...raft }, { program, status: 0, said: "INVALID_ARGUMENT\n" });
    assert.deepEqual(
      { program, ...exec("embedded", program, "main.mjs") },
      { program, status: 0, said: "1 true true 3\n" },
    );
    const rheactl = (...args: string[]) => exec("rheactl", program, "node_modules/.bin/rheactl", ...args).said;
    assert.equal(rheactl("--version"), `${version}\n`);
    // These load their code when they are called.
    assert.match(rheactl("--pd", "127.0.0.1:1", "--timeout", "100", "get", "a"), /^error DEADLINE_EXCEEDED: /);
    assert.match(rheactl("offline", "log", "verify", "nowhere"), /^error (?!INTERNAL)\w+: .*nowhere/);
    assert.match(rheactl("offline", "procedures", "../embedded/move.mjs"), /^move +1 /m);
    await checkS3Client(at("rheactl/node_modules/.bin/rheactl"), program);
  }

  it("writes tarballs that work alone on Node 20, 22 and 24, with their types (skipped if no registry answers) @long", async function () {
    const tarballs = packedTarballs(at());
    for (const name of [...Object.keys(PROGRAMS), "rheactl"]) {
      mkdirSync(at(name));
      const tarball = `${tarballs}/${name === "rheactl" ? "" : "rhea-"}${name}-${version}.tgz`;
      const { status, said } = exec(name, "npm", ...INSTALL, "--fetch-retries=0", "--fetch-timeout=30000", tarball);
      if (status !== 0 && NO_REGISTRY.test(said)) this.skip();
      assert.equal(status, 0, said);
    }
    await checkDashboard(at("rheactl/node_modules/.bin/rheactl"), ["--pd", ...(await freeAddresses(1)), "dashboard"]);
    for (const [name, code] of Object.entries(PROGRAMS)) writeFileSync(at(name, "main.mjs"), code);
    copyFileSync(inClone("examples/procedures/move.mjs"), at("embedded/move.mjs"));
    for (const program of [process.execPath, ...NODES.map(installNode)]) await useAll(program);

    const flags = ["--noEmit", "--strict", "--allowJs", "--checkJs", "--module", "nodenext"];
    const types = ["--types", "node", "--typeRoots", inClone("node_modules/@types")];
    const mains = Object.keys(PROGRAMS).map((name) => at(name, "main.mjs"));
    const tsc = inClone("node_modules/typescript/bin/tsc");
    assert.deepEqual(node("", tsc, ...flags, ...types, ...mains), { status: 0, said: "" });

    writeFileSync(at("client/common.ts"), commonJsProgram("@rhea/client/env-node", "@rhea/client"));
    assert.deepEqual(node("client", ...COMMONJS_COMPILER, "common.ts"), { status: 0, said: "" });
    assert.deepEqual(node("client", "common.js", "127.0.0.1:1", "100"), { status: 0, said: "DEADLINE_EXCEEDED\n" });
  });
});
