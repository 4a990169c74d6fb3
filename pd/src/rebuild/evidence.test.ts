import assert from "node:assert/strict";
import { sampleIdentity } from "../testing/samples.js";
import { findLossEvidence, classifyStore, type PdState } from "./evidence.js";

const store = (storeId: number, uuid = `u${storeId}`) => sampleIdentity(storeId, { uuid, address: "a:1" });
const knownStores = (more: Partial<PdState> = {}): PdState => ({
  isBootstrapped: true,
  wasRebuilt: false,
  nextId: 100,
  knownUuid: "u5",
  storesWithPeers: 3,
  foreignStores: 0,
  ...more,
});
const empty = { isBootstrapped: false, nextId: 2, knownUuid: undefined, storesWithPeers: 0 };

describe("whose records are at fault when a store comes", () => {
  const rows: [string, { id?: number; uuid?: string; hasHistory: boolean }, Partial<PdState>, string][] = [
    ["a registered store", { hasHistory: true }, {}, "fine"],
    ["a new store at a new PD", { hasHistory: false }, { ...empty, nextId: 6 }, "fine"],
    ["a store with data at an empty PD", { hasHistory: true }, empty, "lost"],
    ["the same, though its id was given out again", { hasHistory: true }, { ...empty, nextId: 6 }, "lost"],
    ["an empty store with an id that an empty PD never gave out", { hasHistory: false }, empty, "lost"],
    ["an empty store that a working PD does not know", { hasHistory: false }, { knownUuid: undefined }, "fine"],
    ["one store of another cluster at a PD with three", { uuid: "x", hasHistory: true }, {}, "foreign"],
    ["as many unknown stores with data as PD has", { uuid: "x", hasHistory: true }, { foreignStores: 2 }, "lost"],
    [
      "old stores after a new one was first at an empty PD",
      { uuid: "x", hasHistory: true },
      { storesWithPeers: 1 },
      "lost",
    ],
    [
      "a store that was away during the rebuild",
      { hasHistory: true },
      { knownUuid: undefined, wasRebuilt: true },
      "fine",
    ],
    [
      "the same with an id above all",
      { id: 100, hasHistory: true },
      { knownUuid: undefined, wasRebuilt: true },
      "lost",
    ],
  ];
  for (const [name, { id = 5, uuid, hasHistory }, state, expected] of rows) {
    it(`${name}: ${expected}`, () => {
      assert.equal(classifyStore(store(id, uuid), hasHistory, knownStores(state)).kind, expected);
    });
  }

  it("shows an old copy of PD's records by peers and regions above all ids allocated", () => {
    const held = (regionId: number, peerId: number) => [
      { regionId: 3, peerId: 4, confVer: 1 },
      { regionId, peerId, confVer: 1 },
    ];
    const classify = (regionId: number, peerId: number) =>
      findLossEvidence(2, { heldPeers: held(regionId, peerId), regions: [] }, 100, () => true);
    assert.equal(classify(50, 99), undefined);
    assert.match(classify(50, 100) ?? "", /store 2 holds peer 100 of region 50/);
    assert.match(classify(100, 7) ?? "", /peer 7 of region 100/);
  });

  it("sees nothing in a peer without state: any message makes one", () => {
    const heldPeers = [{ regionId: 2 ** 47, peerId: 2 ** 47 + 1, confVer: 0 }];
    assert.equal(
      findLossEvidence(2, { heldPeers, regions: [] }, 100, () => true),
      undefined,
    );
  });
});
