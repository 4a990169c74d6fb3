/** The tarballs of `npm run packages`, each installed alone in an empty folder. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { folderPerTest } from "@rhea/testkit";
import { COMMONJS_COMPILER, commonJsProgram } from "./harness/commonjs.js";
import { checkDashboard } from "./harness/dashboard.js";
import { freeAddresses } from "./harness/hand-cluster.js";
import { inClone } from "./harness/page.js";
import { INSTALL, NO_REGISTRY, packedTarballs } from "./harness/release.js";
import { checkS3Client } from "./harness/s3-client.js";

const { version } = JSON.parse(readFileSync(inClone("package.json"), "utf8")) as { version: string };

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

  async function useAll(): Promise<void> {
    const raft = node("raft", "main.mjs", ...(await freeAddresses(1)));
    assert.deepEqual(raft, { status: 0, said: "INVALID_ARGUMENT\n" });
    assert.deepEqual(node("embedded", "main.mjs"), { status: 0, said: "1 true true 3\n" });
    const rheactl = (...args: string[]) => node("rheactl", "node_modules/.bin/rheactl", ...args).said;
    assert.equal(rheactl("--version"), `${version}\n`);
    // These load their code when they are called.
    assert.match(rheactl("--pd", "127.0.0.1:1", "--timeout", "100ms", "get", "a"), /^error DEADLINE_EXCEEDED: /);
    assert.match(rheactl("offline", "log", "verify", "nowhere"), /^error (?!INTERNAL)\w+: .*nowhere/);
    assert.match(rheactl("offline", "procedures", "../embedded/move.mjs"), /^move +1 /m);
    await checkS3Client(at("rheactl/node_modules/.bin/rheactl"));
  }

  it("writes tarballs that work alone, with their types (skipped if no registry answers) @long", async function () {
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
    await useAll();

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
