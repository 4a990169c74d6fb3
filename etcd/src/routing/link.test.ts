import assert from "node:assert/strict";
import { KeyspaceAction } from "@rhea/proto";
import { ALL, Rig } from "../testing/test-cluster.js";

describe("a link between two stores", () => {
  it("takes only so many requests of one keyspace's watches while it is jammed @slow", async () => {
    const rig = await Rig.start();
    await rig.manage({ action: KeyspaceAction.KEYSPACE_CREATE, name: "b", id: 2 });
    const { net } = rig.store(4).host;
    const connect = net.connect.bind(net);
    let queuedBytes = 0;
    net.connect = (...address) => {
      const channel = connect(...address);
      const stream = channel.stream.bind(channel);
      channel.stream = (...method) =>
        Object.defineProperty(stream(...method), "queuedBytes", { get: () => queuedBytes });
      return channel;
    };
    const [greedy, modest] = [await rig.at(4).watch(ALL), await rig.at(4, "b").watch(ALL)];
    const flood = async () => {
      for (let count = 0; count < 9; count++) greedy.send({ createRequest: { key: "k".repeat(1 << 20) } });
      modest.send({ progressRequest: {} });
      await rig.time.advance(100);
      return [greedy.status?.code, modest.status?.code];
    };
    assert.deepEqual(await flood(), [undefined, undefined]);
    queuedBytes = 4 << 20;
    assert.deepEqual(await flood(), [14, undefined]);
    assert.equal(rig.peer(1).replica.streams.size, 0);
  });
});
