/** Small applications that use the packed libraries. Tests only. */

/** What each library exports that {@link USE} needs. */
const IMPORTS = [
  ["connect, RheaError", "@rhea/client"],
  ["embed, readOptions", "@rhea/embedded"],
  ["parsePeer", "@rhea/raft"],
  ["initRaftServer, startRaftServer", "@rhea/raft/env-node"],
] as const;

export const ESM_IMPORTS = IMPORTS.map(([names, from]) => `import { ${names} } from "${from}";`).join("\n");
export const REQUIRES = IMPORTS.map(([names, from]) => `const { ${names} } = require("${from}");`).join("\n");

/**
 * Defines `use(folder, address, logger)`, which starts each library twice in the same folder and returns what it saw.
 * It reaches the code that is loaded lazily: the YAML parser, the default logger and the compiler of procedures.
 */
export const USE = `
  async function use(folder, address, logger) {
    const seen = [];
    for (const round of ["first", "second"]) {
      const storeEngineOptions = { rocksDBOptions: { dbPath: folder + "/db" }, serverAddress: { port: 0 } };
      const options = { ...readOptions("node.yaml"), storeEngineOptions, procedures: ["move.mjs"], logger };
      const node = await embed(options);
      const kv = await connect({ stores: [node.address], timeoutMs: 60000 });
      seen.push(String(await kv.get("k")));
      await kv.put("k", new TextEncoder().encode(round));
      seen.push(await embed(options).catch((error) => error instanceof RheaError && error.code));
      await kv.close();
      await node.close();

      const applied = [];
      const onApply = (entries) => void applied.push(...entries.filter(({ data }) => data.length > 0));
      const groups = [{ groupId: 1, stateMachine: { onApply } }];
      const member = { dataDirectory: folder + "/raft", address, peers: [parsePeer(address)], groups, logger };
      if (round === "first") await initRaftServer(member);
      const raft = await startRaftServer(member);
      while (!raft.node(1).isLeader) await new Promise((resolve) => setImmediate(resolve));
      await new Promise((onCommitted) => raft.node(1).apply({ data: Buffer.from(round), onCommitted }));
      await raft.node(1).readIndex();
      seen.push(applied.length);
      await raft.close();
    }
    return seen.join(" ");
  }`;

/** What `use` returns. */
export const SEEN = "undefined LOCKED 1 first LOCKED 2";

/** A test for Jest or Vitest, which takes a folder and an address from the environment. */
export const TEST = `${USE}
  test("the libraries work", async () => {
    expect(await use(process.env.FOLDER, process.env.ADDRESS)).toBe("${SEEN}");
  }, 120000);`;

/** Takes a store's address, and prints a value that it wrote and an error's code. */
export const CLIENT = `
  import { connect, RheaError } from "@rhea/client";
  connect({ stores: [process.argv[2]], timeoutMs: 60000 }).then(async (kv) => {
    await kv.put("k", "v");
    console.log(String(await kv.get("k")), await kv.put("", "").catch((error) => error instanceof RheaError && error.code));
    await kv.close();
  });`;

/** Imports every entry point. The lines that are expected to be wrong show that the types are not `any`. */
export const TYPED = `
  import { connect } from "@rhea/client";
  import { connectAdmin } from "@rhea/client/env-node";
  import { embed } from "@rhea/embedded";
  import { createCliService } from "@rhea/raft";
  import { adaptLogger, grpcNet, nodeClock, nodeScheduler } from "@rhea/raft/common";
  import { startRaftServer } from "@rhea/raft/env-node";
  export * as core from "@rhea/raft/core";
  export * as offline from "@rhea/raft/offline";
  import { pino } from "pino";
  import { createLogger } from "winston";

  export async function main() {
    for (const logger of [console, createLogger(), pino()]) {
      const node = await embed({ logger, storeEngineOptions: { rocksDBOptions: { dbPath: "db" } } });
      // @ts-expect-error
      await node.get(1);
      const raft = await startRaftServer({ logger, address: "a:1", dataDirectory: "raft", groups: [] });
      // @ts-expect-error
      raft.node("1");
      createCliService({ net: grpcNet({ logger: adaptLogger(logger) }), clock: nodeClock, scheduler: nodeScheduler });
    }
    // @ts-expect-error
    await (await connect({ pd: [] })).put(1, 2);
    // @ts-expect-error
    connectAdmin({ pd: 1 });
  }`;
