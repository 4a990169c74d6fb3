import assert from "node:assert/strict";
import { useGateways } from "../testing/gateways.js";

describe("other callers' locks over HTTP @slow", function () {
  const start = useGateways(this);

  it("are listed in pages", async () => {
    const api = await start();
    for (const name of ["j/1", "j/%ff", "k"]) await api.send(`POST /v1/locks/${name}?leaseMs=90000&context=me`);
    const first = await api.send("GET /v1/locks?prefix=j/&limit=1");
    assert.match(
      String(first.bytes),
      /^{"locks":\[{"key":"j\/1","fencingToken":\d+,"remainingMs":\d+,"context":"me"}],/,
    );
    const last = await api.send(`GET /v1/locks?prefix=j/&limit=1&cursor=${first.json.cursor ?? ""}`);
    assert.match(String(last.bytes), /^{"locks":\[{"keyBase64":"ai\/\/"[^}]+}]}/);
    assert.equal((await api.send("GET /v1/locks?cursor=null")).status, 400);
  });

  it("are followed, and broken only with their token", async () => {
    const api = await start();
    const next = await api.watch("", {}, "/v1/watch-lock/e/1");
    assert.deepEqual(await next("holder"), { id: "" });
    const { fencingToken } = (await api.send("POST /v1/locks/e/1?leaseMs=86400000")).json;
    assert.equal((await next("holder")).fencingToken, fencingToken);
    const statuses = [];
    for (const token of ["", fencingToken + 1, fencingToken, fencingToken])
      statuses.push((await api.send(`POST /v1/break-lock/e/1?fencingToken=${token}`)).status);
    assert.deepEqual([statuses, await next("holder")], [[400, 412, 200, 404], { id: "" }]);
    await api.running.close();
    assert.equal((await next("problem")).code, "SHUTTING_DOWN");
  });
});
