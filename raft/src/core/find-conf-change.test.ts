import assert from "node:assert/strict";
import { EMPTY_CONF_STATE, MemoryStorage, RawNode, encodeConfChange, type Entry, type Storage } from "./index.js";

describe("a Storage without hasConfChange", () => {
  /** The term after a campaign over four committed, unapplied entries that span three pages. */
  function termAfterCampaign(lastType: Entry["type"]): number {
    const memory = new MemoryStorage();
    const confState = { ...EMPTY_CONF_STATE, voters: [1] };
    memory.applySnapshot({ data: new Uint8Array(), metadata: { index: 1, term: 1, confState } });
    const data = new Uint8Array(700_000);
    memory.append([2, 3, 4].map((index) => ({ index, term: 1, type: "normal", data })));
    const change = encodeConfChange({ type: "addNode", nodeId: 2, context: new Uint8Array() });
    memory.append([{ index: 5, term: 1, type: lastType, data: change }]);
    memory.setHardState({ term: 1, vote: 0, commit: 5 });
    const storage: Storage = {
      initialState: () => memory.initialState(),
      entries: (lo, hi, maxBytes) => memory.entries(lo, hi, maxBytes),
      term: (index) => memory.term(index),
      firstIndex: () => memory.firstIndex(),
      lastIndex: () => memory.lastIndex(),
      snapshot: () => memory.snapshot(),
    };
    const node = new RawNode({
      id: 1,
      storage,
      electionTick: 10,
      heartbeatTick: 1,
      maxSizePerMsg: 1 << 20,
      maxInflightMsgs: 16,
      random: () => 0,
    });
    node.campaign();
    return node.ready().hardState?.term ?? 1;
  }

  it("campaigns over unapplied normal entries", () => {
    assert.equal(termAfterCampaign("normal"), 2);
  });

  it("does not campaign over an unapplied membership change", () => {
    assert.equal(termAfterCampaign("confChange"), 1);
  });
});
