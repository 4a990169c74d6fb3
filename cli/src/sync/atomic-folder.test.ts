import assert from "node:assert/strict";
import * as fs from "node:fs";
import { mock } from "node:test";
import * as fc from "fast-check";
import { folderPerTest } from "@rhea/testkit";
import { AtomicFolder } from "./atomic-folder.js";
import { directoriesOf } from "./file-names.js";

type Texts = Readonly<Record<string, string>>;

/** What a program sees that skips the names with two dots. */
function read(root: string, below = ""): Texts {
  const names = fs.readdirSync(`${root}/${below}`).filter((name) => !name.startsWith(".."));
  const entries = names.flatMap((name): [string, string][] => {
    const path = `${root}/${below}${name}`;
    if (!fs.statSync(path).isDirectory()) return [[below + name, fs.readFileSync(path, "utf8")]];
    assert.notDeepEqual(fs.readdirSync(path), []);
    return Object.entries(read(root, `${below}${name}/`));
  });
  return Object.fromEntries(entries);
}

function write(folder: AtomicFolder, texts: Texts): Promise<boolean> {
  folder.foreignNames();
  return folder.write(new Map(Object.entries(texts).map(([path, text]) => [path, Buffer.from(text)])));
}

describe("an atomic folder", () => {
  const at = folderPerTest();
  /** Each write is a process of its own, as with `sync --once`. */
  async function writeOnce(texts: Texts, warn: (message: string) => void = assert.fail): Promise<boolean> {
    const folder = AtomicFolder.open(at("files"), warn);
    return write(folder, texts).finally(() => folder.close());
  }

  it("has exactly the last files, whatever it had, and keeps one generation @slow", async function () {
    this.timeout(60_000);
    const states = fc
      .dictionary(fc.constantFrom("a", "b", "a/b", "a/c", "a/b/c"), fc.constantFrom("", "1", "2"))
      .map((all) => {
        const directories = directoriesOf(Object.keys(all));
        return Object.fromEntries(Object.entries(all).filter(([path]) => !directories.has(path)));
      });
    const holds = async (steps: Texts[]): Promise<void> => {
      const folder = AtomicFolder.open(at("files"), assert.fail);
      try {
        for (const texts of steps) {
          await write(folder, texts);
          folder.prepare();
          assert.deepEqual(read(at("files")), texts);
        }
      } finally {
        folder.close();
      }
      assert.equal(fs.readdirSync(at("files/..rhea")).length, 3);
    };
    await fc.assert(fc.property(fc.array(states, { minLength: 1, maxLength: 4 }), holds), { numRuns: 25 });
  });

  it("writes only changed files, and nothing after a restart with the same ones", async () => {
    await writeOnce({ a: "1", "d/b": "1" });
    const [generation, kept] = [fs.readlinkSync(at("files/..data")), fs.statSync(at("files/d/b")).ino];
    assert.equal(await writeOnce({ a: "1", "d/b": "1" }), false);
    assert.equal(fs.readlinkSync(at("files/..data")), generation);
    const reader = fs.openSync(at("files/a"), "r");
    assert.equal(await writeOnce({ a: "2", "d/b": "1" }), true);
    assert.deepEqual([fs.readFileSync(reader, "utf8"), fs.statSync(at("files/d/b")).ino], ["1", kept]);
    fs.closeSync(reader);
  });

  /** The modes of the folder and of what is in it. */
  async function modesWith(umask: number): Promise<number[]> {
    const former = process.umask(umask);
    await writeOnce({ "d/a": "1" }).finally(() => process.umask(former));
    return ["", "..rhea", "..data", "d", "d/a"].map((path) => fs.statSync(at("files", path)).mode & 0o777);
  }

  it("keeps other users out of a folder that it makes", async () => {
    assert.equal((await modesWith(0o022))[0], 0o700);
  });

  for (const [umask, directory, file] of [
    [0o022, 0o755, 0o644],
    [0o077, 0o700, 0o600],
  ] as const)
    it(`follows the umask ${umask.toString(8)} in an existing folder, such as a pod's volume`, async () => {
      fs.mkdirSync(at("files"));
      fs.chmodSync(at("files"), 0o777);
      assert.deepEqual(await modesWith(umask), [0o777, directory, directory, directory, file]);
    });

  it("flushes the files of its first copy before it publishes them", async () => {
    await using handle = await fs.promises.open(at(""));
    const prototype = Object.getPrototypeOf(handle) as fs.promises.FileHandle;
    const flushed = new Set<number>();
    const spy = mock.method(prototype, "datasync", async function (this: fs.promises.FileHandle) {
      if (!fs.existsSync(at("files/..data"))) flushed.add((await this.stat()).ino);
    });
    await writeOnce({ a: "1", "d/b": "1" }).finally(() => spy.mock.restore());
    for (const path of ["a", "d/b"]) assert.ok(flushed.has(fs.statSync(at("files", path)).ino), path);
  });

  it("deletes no file that it did not write", async () => {
    await writeOnce({ a: "1", "d/b": "1" });
    const generation = fs.realpathSync(at("files/..data"));
    for (const path of ["own", "d/own"]) fs.writeFileSync(at("files", path), "mine");
    fs.symlinkSync("own", at("files/link"));
    const warnings: string[] = [];
    await writeOnce({}, (message) => warnings.push(message));
    await writeOnce({ a: "2" });
    assert.deepEqual(read(at("files")), { a: "2", own: "mine", link: "mine" });
    assert.deepEqual(read(generation), { "d/own": "mine" });
    assert.match(warnings.join(), /is kept, because it has files that sync did not write$/);
  });

  it("mends changed and missing files, and removes what a killed writer has left", async () => {
    const texts = { a: "1", b: "1", "d/c": "1" };
    await writeOnce(texts);
    fs.writeFileSync(at("files/a"), "edited");
    for (const path of ["b", "d/c"]) fs.unlinkSync(at("files", path));
    fs.mkdirSync(at("files/..rhea/next/half"), { recursive: true });
    fs.writeFileSync(at("files/..rhea/0123456789abcdef.json"), '["cut');
    fs.symlinkSync("..rhea/0123456789abcdef", at("files/..rhea/link"));
    fs.symlinkSync("..data/unpublished", at("files/unpublished"));
    await writeOnce(texts);
    assert.deepEqual(read(at("files")), texts);
    assert.equal(fs.readdirSync(at("files/..rhea")).length, 3);
  });

  it("undoes an edit that has replaced a link, whether or not its key is still there", async () => {
    await writeOnce({ a: "1", b: "1", c: "1" });
    for (const name of ["a", "b", "c"]) {
      fs.writeFileSync(at("edited"), "edited");
      fs.renameSync(at("edited"), at("files", name));
    }
    const warnings: string[] = [];
    await writeOnce({ a: "1", b: "2" }, (message) => warnings.push(message));
    assert.deepEqual([read(at("files")), warnings.length], [{ a: "1", b: "2" }, 3]);
  });

  it("has only files and folders while it is open, so that a reloader can read all of it", async () => {
    const folder = AtomicFolder.open(at("files"), assert.fail);
    try {
      await write(folder, { a: "1", "d/b": "1" });
      folder.prepare();
      for (const path of fs.readdirSync(at("files"), { recursive: true, encoding: "utf8" })) {
        const stats = fs.statSync(at("files", path));
        assert.ok(stats.isFile() || stats.isDirectory(), path);
      }
      assert.equal(fs.readdirSync(at("files/..rhea")).length, 4, "a generation, its list, the next one and the lock");
    } finally {
      folder.close();
    }
  });

  it("refuses a second writer, and a ConfigMap's volume", async () => {
    const folder = AtomicFolder.open(at("files"), assert.fail);
    await assert.rejects(writeOnce({}), { code: "LOCKED" }).finally(() => folder.close());
    fs.symlinkSync("..2027_01_08_13_00_00.1", at("files/..data"));
    await assert.rejects(writeOnce({}), /belongs to another program/);
  });
});
