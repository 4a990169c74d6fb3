import assert from "node:assert/strict";
import { KeyspaceAction } from "@rhea/proto";
import { eventsOf } from "../testing/caller.js";
import { Rig } from "../testing/test-cluster.js";
import { TOKEN_IDLE_MS } from "../token-expiry.js";

const BAD_TOKEN = "16 etcdserver: invalid auth token";
const ROOT = { name: "root", password: "pw" };
const KEY = { key: "k" };
const TTL_MS = 5_000;

async function start(tokenTtlMs: number) {
  const rig = await Rig.start({ tokenTtlMs });
  const client = rig.at(4);
  await client.must("UserAdd", ROOT);
  await client.must("UserGrantRole", { user: "root", role: "root" });
  await client.must("AuthEnable", {});
  const logIn = async (token?: string) => ({ token: (await client.must("Authenticate", ROOT, { token })).token });
  return { rig, client, logIn, first: await logIn() };
}

const setTtl = (rig: Rig, tokenTtlMs: number) =>
  rig.manage({ action: KeyspaceAction.KEYSPACE_CONFIGURE, settings: { tokenTtlMs } });

describe("a keyspace's login token @slow", () => {
  it("expires on every store although it is in use, and cannot be extended", async () => {
    const { rig, client, logIn, first } = await start(TTL_MS);
    await rig.time.advance(TTL_MS - 1_000);
    await client.must("Put", KEY, first);
    await rig.time.advance(1_000);
    for (const token of [first.token, first.token?.replace(".", ".9"), first.token?.replace(/\.\d+\./, ".")])
      for (const storeId of [1, 2, 4])
        for (const method of ["Put", "Range"] as const)
          assert.equal((await rig.at(storeId).ask(method, KEY, { token })).error, BAD_TOKEN);
    assert.match((await client.watch(KEY, first)).responses[0]?.cancelReason ?? "", /invalid auth token/);
    await client.must("AuthDisable", {}, await logIn(first.token));
    await client.must("Put", KEY, first);
  });

  it("leaves open streams running when it expires, but adds no watcher to them", async () => {
    const { rig, client, logIn, first } = await start(TTL_MS);
    const { id } = await client.must("LeaseGrant", { ttl: 60 }, first);
    const [watch, renewals] = [await client.watch(KEY, first), client.begin("LeaseKeepAlive", { id }, first)];
    await rig.time.advance(TTL_MS);
    await client.must("Put", KEY, await logIn());
    renewals.send({ id });
    await rig.time.until("both respond", () => eventsOf(watch).length === 1 && renewals.responses.length === 2);
    assert.equal((await client.ask("LeaseKeepAlive", { id }, first)).error, BAD_TOKEN);
    assert.match((await watch.send({ createRequest: KEY }).answer()).error ?? "", /^14 .*token has expired/);
  });

  it("lasts while it is used if there is no lifetime, and expires on each store after five idle minutes", async () => {
    const { rig, client, logIn, first } = await start(0);
    const errorAt = async (storeId: number, options = first) =>
      (await rig.at(storeId).ask("Range", KEY, options)).error;
    for (let at = 0; at < 2; at++) {
      await rig.time.advance(TOKEN_IDLE_MS - 1_000);
      await client.must("Put", KEY, first);
    }
    assert.equal(await errorAt(1), BAD_TOKEN);
    await rig.time.advance(TOKEN_IDLE_MS);
    const second = await logIn(first.token);
    const redated = first.token?.replace(/\.\d+\./, /\.\d+\./.exec(second.token ?? "")?.[0] ?? "");
    for (const token of [redated, first.token, first.token?.replace(/\.\d+\./, ".")])
      assert.equal(await errorAt(4, { token }), BAD_TOKEN);
    for (const storeId of [1, 2, 4]) await rig.at(storeId).must("Range", KEY, second);
  });

  it("ends for good when the lifetime changes", async () => {
    const { rig, client, first } = await start(0);
    const watch = await client.watch(KEY, first);
    await setTtl(rig, 0);
    await client.must("Range", KEY, first);
    for (const ttlMs of [TTL_MS, 0]) {
      await setTtl(rig, ttlMs);
      assert.equal((await client.ask("Range", KEY, first)).error, BAD_TOKEN);
    }
    assert.match((await watch.answer()).error ?? "", /access to the keyspace has changed/);
  });

  it("gets no lifetime below a second", async () => {
    const rig = await Rig.start();
    await assert.rejects(setTtl(rig, 300), /at least 1 s/);
  });
});
