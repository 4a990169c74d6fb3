import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { mkdirSync, readdirSync, statSync, symlinkSync, utimesSync, writeFileSync } from "node:fs";
import { folderPerTest } from "@rhea/testkit";
import { describeObjectStore, listNames } from "../testing/object-store-suite.js";
import { directoryObjectStore } from "./directory-store.js";

describe("the directory store", () => {
  const at = folderPerTest();
  const open = () => directoryObjectStore(at("repo"));
  const body = Buffer.from("body");

  describeObjectStore(open);

  it("creates nothing when read, and private files when written", async () => {
    await listNames(open());
    assert.deepEqual(readdirSync(at()), []);
    await open().put("a/b", body);
    assert.deepEqual(
      ["repo", "repo/a", "repo/a/b"].map((path) => statSync(at(path)).mode & 0o777),
      [0o700, 0o700, 0o600],
    );
  });

  it("does not list a location behind a broken link as empty", async () => {
    symlinkSync(at("volume"), at("repo"));
    const stores = [open(), directoryObjectStore(at("repo/a/b"))];
    for (const store of stores) await assert.rejects(listNames(store), /repo is a broken symbolic link/);
    mkdirSync(at("volume"));
    for (const store of stores) assert.deepEqual(await listNames(store), []);
  });

  it("hides partial files, and removes only old ones", async () => {
    await open().put("a", body);
    const [old, recent] = [randomUUID(), randomUUID()];
    for (const name of [old, recent]) writeFileSync(at("repo/.partial", name), body);
    utimesSync(at("repo/.partial", old), 1, 1);
    assert.deepEqual(await listNames(open()), ["a"]);
    await open().put("b", body);
    assert.deepEqual(readdirSync(at("repo/.partial")), [recent]);
  });

  it("removes empty directories without failing concurrent writes", async () => {
    const churn = async (name: string) => {
      for (let i = 0; i < 20; i++) {
        await open().put(name, body);
        await open().delete(name);
      }
    };
    await Promise.all(["a/b/1", "a/b/2"].map(churn));
    assert.deepEqual(readdirSync(at("repo")), [".partial"]);
  });

  it("refuses a file as its root", async () => {
    writeFileSync(at("repo"), body);
    await assert.rejects(open().put("a", body), { code: "INVALID_CONFIG", message: /not a directory/ });
    await assert.rejects(listNames(open()), { code: "INVALID_CONFIG" });
  });

  it("names a full disk, keeps the old object and frees the space (needs root, to mount a small disk)", async function () {
    if (spawnSync("mount", ["-t", "tmpfs", "-o", "size=1m", "none", at()]).status !== 0) this.skip();
    try {
      await open().put("a", body);
      await assert.rejects(open().put("a", Buffer.alloc(2 << 20)), { code: "DISK_FULL", message: /repo\/a/ });
      assert.deepEqual(await open().get("a"), body);
      await open().put("b", Buffer.alloc(1 << 19));
    } finally {
      spawnSync("umount", [at()]);
    }
  });
});
