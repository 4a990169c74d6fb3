import assert from "node:assert/strict";
import { Rig } from "../testing/test-cluster.js";

describe("a response with events", () => {
  it("has the bytes of all earlier versions, since one store may finish what another has begun", async () => {
    const rig = await Rig.start();
    await rig.at(1).must("Put", { key: "k", value: "v" });
    await rig.at(1).must("DeleteRange", { key: "k" });
    const [call, pieces] = [rig.at(1).open("Watch"), [] as string[]];
    call.write = (piece) => pieces.push(Buffer.from(piece).toString("hex")) > 0;
    call.send({ createRequest: { key: "k", startRevision: 1, prevKv: true, watchId: 7n } });
    await rig.time.advance(10);
    const [head, version] = ["0a0808011001180320011007", "0a016b1002180220012a0176"];
    assert.equal(pieces[1], `0000000035${head}5a0e120c${version}5a17080112050a016b18031a0c${version}`);
  });
});
