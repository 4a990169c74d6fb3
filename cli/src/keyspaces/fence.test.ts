import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { folderPerTest, freePort } from "@rhea/testkit";
import type { CommandContext } from "../commands/context.js";
import { EtcdClient } from "./etcd-client.js";
import { authBypassOf, liftFence, listFences, newCutoverId, raiseFence, requireFenced } from "./fence.js";

for (const variable of ["ETCD_34", "ETCD_35"]) {
  const program = process.env[variable] ?? "";
  (program === "" ? describe.skip : describe)(`the fence on an older etcd (needs ${variable})`, function () {
    this.timeout(60_000);
    const path = folderPerTest();

    it(`stops writes until it is lifted ${variable === "ETCD_34" ? "@slow" : "@long"}`, async () => {
      const from = `http://127.0.0.1:${await freePort()}`;
      const flags = `--listen-client-urls=${from} --advertise-client-urls=${from} --listen-peer-urls=http://127.0.0.1:0`;
      const child = spawn(program, flags.split(" "), { cwd: path(), stdio: ["ignore", "ignore", "pipe"] });
      const exited = once(child, "exit");
      const context = { cli: { cwd: path(), env: {}, sleep: () => Promise.resolve() }, timeoutMs: 10_000 };
      const etcd = new EtcdClient(context as unknown as CommandContext, { from });
      try {
        for await (const line of createInterface(child.stderr)) if (line.includes("ready to serve client")) break;
        assert.match((await authBypassOf(etcd, context.cli)) ?? "", /etcd 3\.[45]\.\d+ checks no permissions/);
        const keyspace = { name: "a", id: 2 ** 40 };
        const cutoverId = newCutoverId(keyspace);
        await raiseFence(etcd, cutoverId);
        await requireFenced(etcd, keyspace, cutoverId);
        await liftFence(etcd, cutoverId);
        await assert.rejects(requireFenced(etcd, keyspace, cutoverId), /disarmed/);
        // Every release gives this keyspace's cutovers the IDs from 2 ** 40 up to `last`.
        const last = 2 ** 40 + 2 ** 24 - 1;
        for (const id of [last, last + 1]) await raiseFence(etcd, id);
        assert.deepEqual(await listFences(etcd, keyspace), { own: [last], hasOthers: true });
      } finally {
        etcd.close();
        child.kill("SIGKILL");
        await exited;
      }
    });
  });
}
