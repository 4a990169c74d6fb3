import assert from "node:assert/strict";
import { useGateways } from "../testing/gateways.js";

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
