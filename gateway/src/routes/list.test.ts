import assert from "node:assert/strict";
import { useGateways } from "../testing/gateways.js";
import { PAGE_TYPE } from "./page-format.js";

// It needs a store of its own, where no watch has asked for previous values yet.
describe("a list over HTTP @slow", function () {
  const start = useGateways(this);

  it("gives a token that holds until its range changes", async () => {
    const api = await start();
    const { rangeToken } = (await api.send("GET /v1/kv?forTransaction=true")).json;
    const body = { checks: [{ key: "b", absent: true }, { rangeToken }], puts: [{ key: "a", value: "" }] };
    const { puts } = (await api.transact(body)).json;
    assert.deepEqual(puts, [{ key: "a", version: (await api.send("GET /v1/kv/a")).etag.slice(1, -1) }]);
    const again = await api.transact(body);
    assert.deepEqual([again.status, again.json.failedCheck], [412, 1]);
    for (const check of [{ rangeToken, key: "a" }, { rangeToken, absent: true }, { rangeToken: "" }])
      assert.equal((await api.transact({ checks: [check] })).status, 400);
  });

  it("ends with the page that has the remaining entries, also when stale", async () => {
    const api = await start();
    await api.transact({ puts: ["a", "b", "y", "z"].map((key) => ({ key, value: key })) });
    for (const list of ["GET /v1/kv?limit=2", "GET /v1/kv?limit=2&stale=true"]) {
      const first = (await api.send(`${list}&remaining=3`)).json;
      const last = (await api.send(`${list}&remaining=1&cursor=${first.cursor!}`)).json;
      const keys = [...first.entries, ...last.entries].map(({ key }) => key);
      assert.deepEqual([keys, last.cursor], [["a", "b", "y"], undefined]);
    }
    assert.equal(String((await api.send("GET /v1/kv/z?stale=true")).bytes), "z");
    const { cursor } = (await api.send("GET /v1/kv?limit=1")).json;
    for (const query of ["consistent=true", "forWatch=true", `cursor=${cursor!}`])
      assert.match((await api.send(`GET /v1/kv?stale=true&${query}`)).json.detail, /stale/);
  });

  it("sends a binary page to a caller that accepts one", async () => {
    const api = await start();
    const version = (await api.send("PUT /v1/kv/k", "hi")).etag.slice(1, -1);
    const { headers, bytes } = await api.send("GET /v1/kv", undefined, { accept: PAGE_TYPE });
    const lengths = String.fromCharCode(0, 1, 0, 0, 0, 2, version.length);
    assert.deepEqual(
      [headers["content-type"], String(bytes)],
      [PAGE_TYPE, `{}\n${lengths}${"\0".repeat(8)}khi${version}`],
    );
  });

  it("starts a watch with previous values, in every region", async () => {
    const api = await start();
    const write = (value: string) => api.transact({ puts: ["a", "z"].map((key) => ({ key, value })) });
    await write("old");
    const list = "GET /v1/kv?limit=1&forWatch=true&previous=true";
    const { cursor } = (await api.send(list)).json;
    await write("new");
    const { position } = (await api.send(`${list}&cursor=${cursor!}`)).json;
    const next = await api.watch(`previous=true&from=${position}`);
    assert.deepEqual(
      (await next()).changes.map(({ previous }) => previous),
      ["old", "old"],
    );
  });
});
