import assert from "node:assert/strict";
import { RheaError, loadConfig } from "@rhea/common";
import { PdMethods } from "@rhea/proto";
import { createIdentity } from "@rhea/raft";
import { TestNet } from "@rhea/testkit";
import { createVirtualEnv } from "../testing/virtual-env.js";
import { STORE_CONFIG, directoriesOf } from "./config.js";
import { superviseStore } from "./supervise.js";

describe("a store whose engine is damaged at its start", () => {
  const damage = new RheaError("CORRUPTION", "a table is damaged", { details: { file: "a/data/leveldb/5.ldb" } });
  const restarted = new RheaError("CANCELLED", "it has started again");
  let asides: string[];

  async function supervise(consent: () => Promise<{ waitsFor: string }>, name = "a", isPinned = false) {
    const env = createVirtualEnv();
    const net = new TestNet(env.time, 0);
    const pd = net.of("pd").createServer();
    pd.unary(PdMethods.BeginAnew, consent);
    await pd.listen("pd:1");
    const config = loadConfig(STORE_CONFIG, { argv: "--name a --data-dir ./a/ --pd pd:1".split(" "), env: {} });
    await createIdentity(directoriesOf(config, env.disk), { clusterId: 1, storeId: 5, name, uuid: "1f" });
    const errors = [damage, restarted];
    const running = superviseStore(config, {
      env: { ...env, net: net.of("a") },
      openKv: () => Promise.reject(errors.shift() ?? restarted),
      hasPinnedData: async () => isPinned,
      fakePd: undefined,
      statusAddress: "",
      shutdown: new Promise(() => undefined),
      onRunning: () => assert.fail("it serves"),
      onFatal: (error) => assert.fail(error),
    });
    const error = await env.time.finish(running).catch((thrown: unknown) => RheaError.from(thrown));
    asides = (await env.disk.list("./a//data")).filter((one) => one.startsWith("older"));
    return { error, isKept: (await env.disk.stat("./a//data/identity.json")) !== undefined };
  }

  it("starts over once PD agrees", async () => {
    assert.deepEqual(await supervise(async () => ({ waitsFor: "" })), { error: restarted, isKept: false });
  });

  it("sets pinned data aside for good", async () => {
    await supervise(async () => ({ waitsFor: "" }), "a", true);
    assert.deepEqual(asides, ["older-5-pinned"]);
  });

  it("keeps what may be the last copy, and fails with CORRUPTION", async () => {
    for (const consent of [
      async () => ({ waitsFor: "region 3 has no live leader elsewhere" }),
      () => Promise.reject(new RheaError("UNAVAILABLE", "PD is down")),
    ]) {
      const { error, isKept } = await supervise(consent);
      assert.deepEqual([error?.code, isKept], ["CORRUPTION", true]);
      assert.match(error?.message ?? "", /^a table is damaged; the data is kept/);
    }
  });

  it("reports a lost disk where the operator replaces stores", async () => {
    const { error, isKept } = await supervise(() => Promise.reject(new RheaError("OPERATION_REFUSED", "the operator")));
    assert.deepEqual([error?.code, isKept], ["DISK_LOST", true]);
  });

  it("leaves the directory of another store alone", async () => {
    assert.deepEqual(await supervise(async () => ({ waitsFor: "" }), "b"), { error: damage, isKept: true });
  });
});
