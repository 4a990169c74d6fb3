import assert from "node:assert/strict";
import { silentLogger } from "@rhea/common";
import { Store, type StoreInit } from "@rhea/proto";
import { createVirtualEnv } from "../testing/virtual-env.js";
import { AddressCache } from "./address-cache.js";

const store = (storeId: number, uuid: string, address: string): Store =>
  Store.decode(Store.encode({ storeId, name: uuid, uuid: Buffer.from(uuid), address }).finish());
const show = (stores: readonly StoreInit[]) => stores.map(({ name, address }) => `${name ?? ""} ${address ?? ""}`);

describe("the store's address cache", () => {
  it("lets a PD without records say where a known store is, never who it is, and keeps none of its rumours", () => {
    const env = createVirtualEnv();
    const book = new AddressCache(env.disk, "d", silentLogger);
    book.update([store(2, "a", "a:1"), store(3, "b", "b:1")]);
    book.updateUnverified([
      store(2, "new", "new:1"),
      { ...store(3, "b", "b:2"), incarnation: 9, etcdUrl: "http://b:3" },
      store(9, "c", "c:1"),
    ]);
    assert.equal(book.all()[1]?.incarnation, 0, "nobody has judged that life");
    assert.equal(book.all()[1]?.etcdUrl, "http://b:3");
    assert.deepEqual(
      [2, 3, 9].map((id) => book.resolve(id)),
      ["a:1", "b:2", "c:1"],
    );
    assert.deepEqual(show(book.all()), ["a a:1", "b b:2"]);
    book.update([store(2, "new", "new:1")]); // with its records it knows best
    assert.equal(book.resolve(2), "new:1");
  });
});
