import assert from "node:assert/strict";
import { useGateways } from "../testing/gateways.js";

// It needs a store of its own, where no watch has asked for previous values yet.
describe("a list over HTTP @slow", function () {
  const start = useGateways(this);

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
