/** The tests that every ObjectStore must pass. */
import assert from "node:assert/strict";
import { rejection } from "@rhea/testkit";
import { listFolders, type ObjectStore } from "../objects/object-store.js";

export async function listNames(store: ObjectStore, prefix = ""): Promise<string[]> {
  return Array.fromAsync(store.list(prefix), ({ name }) => name);
}

/** `open` returns an empty store. */
export function describeObjectStore(open: () => ObjectStore): void {
  describe("as an ObjectStore", () => {
    let store: ObjectStore;
    const putAll = (names: string[]) => Promise.all(names.map((name) => store.put(name, Buffer.from(name))));
    beforeEach(() => {
      store = open();
    });

    it("starts empty", async () => {
      assert.deepEqual(await listNames(store), []);
      assert.equal(await store.get("a/b"), undefined);
    });

    it("returns the last body that was put, and lists its size", async () => {
      for (const bytes of [1, 5 << 20, 0]) {
        const body = Buffer.alloc(bytes + 3, "00ff0d0a80", "hex").subarray(3);
        await store.put("a/b", body);
        assert.ok((await store.get("a/b"))?.equals(body));
        const listed = await Array.fromAsync(store.list(""));
        assert.deepEqual(listed, [{ name: "a/b", bytes }]);
      }
    });

    it("lists by prefix, at any depth, in ascending order", async () => {
      const names = ["B", "a-b", "a.b/c", "a/b/c", "a/bc", "a/d", "a0"];
      await putAll(names.toReversed());
      for (const prefix of ["", "a", "a/", "a/b", "a/b/", "a/b/c", "a0/", "c/"]) {
        assert.deepEqual(
          await listNames(store, prefix),
          names.filter((name) => name.startsWith(prefix)),
          prefix,
        );
      }
    });

    it("lists the folders directly in a folder", async () => {
      await putAll(["a/b/c/d", "a/b/e", "a/f", "a/g/h", "ai/j/k"]);
      assert.deepEqual((await listFolders(store, "a/")).sort(), ["b", "g"]);
      assert.deepEqual(await listFolders(store, "z/"), []);
    });

    it("keeps names with characters that are special in URLs and XML", async () => {
      const names = ["%2F%", "007", "<a>&amp;\"'", "a b+c", "q?x=1#(y)*", "t12:00", "é日本"];
      await putAll(names);
      assert.deepEqual(await listNames(store), names);
      assert.deepEqual(await listNames(store, "a b+"), ["a b+c"]);
      for (const name of names) assert.equal((await store.get(name))?.toString(), name);
    });

    it("deletes only the named object, and accepts a missing one", async () => {
      await putAll(["a/b/c", "a/d"]);
      await store.delete("a/b/c");
      await store.delete("a/b/c");
      assert.equal(await store.get("a/b/c"), undefined);
      assert.deepEqual(await listNames(store), ["a/d"]);
    });

    it("refuses names that could leave the repository", async () => {
      for (const name of ["", "../a", "/a", "a//b", "a/", "a/./b", "a\\b", "a\n"]) {
        for (const error of await Promise.all([putAll([name]), store.get(name), store.delete(name)].map(rejection))) {
          assert.equal(error.code, "INVALID_ARGUMENT");
        }
      }
    });
  });
}
