import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readFileSync, readdirSync, readlinkSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { folderPerTest } from "@rhea/testkit";
import { writeArchive } from "./archive.mjs";
import { neededPackages } from "./packages.mjs";
import { billOfMaterials } from "./sbom.mjs";
import { tar } from "./tar.mjs";

/** @typedef {import("./tar.mjs").Entry} Entry */

const file = (/** @type {string} */ text, mode = 0o644) =>
  /** @type {Entry} */ ({ type: "file", mode, data: Buffer.from(text) });

describe("tar writer", () => {
  const inFolder = folderPerTest();

  /** @param {Map<string, Entry>} entries */
  const unpack = async (entries) => {
    writeFileSync(inFolder("archive.tar"), Buffer.concat((await tar(entries)).chunks));
    const { status, stderr } = spawnSync("tar", ["-xf", "archive.tar"], { cwd: inFolder(), encoding: "utf8" });
    assert.deepEqual({ status, stderr }, { status: 0, stderr: "" });
  };

  it("writes what the system's tar reads: content, modes, links, folders that nobody named", async () => {
    await unpack(
      new Map([
        ["a/b/program", file("x".repeat(1000), 0o755)],
        ["a/link", /** @type {Entry} */ ({ type: "link", target: "b/program" })],
        ["empty", file("")],
      ]),
    );
    assert.equal(readFileSync(inFolder("a/link"), "utf8"), "x".repeat(1000));
    assert.equal(readlinkSync(inFolder("a/link")), "b/program");
    assert.equal(statSync(inFolder("a/b/program")).mode & 0o777, 0o755);
    assert.equal(statSync(inFolder("empty")).size, 0);
    for (const name of ["a/b", "empty"]) assert.equal(statSync(inFolder(name)).mtimeMs, 0);
  });

  it("writes names of any length", async () => {
    const names = [99, 100, 101, 155, 156, 250].flatMap((length) => [
      "n".repeat(length),
      `${"d".repeat(40)}/${"e".repeat(40)}/${"n".repeat(length)}`,
    ]);
    await unpack(new Map(names.map((name) => [name, file(name)])));
    for (const name of names) assert.equal(readFileSync(inFolder(name), "utf8"), name);
  });

  it("gives equal bytes for equal files, in whatever order they come", async () => {
    const entries = /** @type {[string, Entry][]} */ ([
      ["b", file("2")],
      ["a/c", file("1")],
    ]);
    assert.deepEqual((await tar(new Map(entries))).chunks, (await tar(new Map([...entries].reverse()))).chunks);
    assert.notDeepEqual((await tar(new Map(entries))).chunks, (await tar(new Map([["b", file("3")]]))).chunks);
  });
});

describe("image archive", () => {
  const inFolder = folderPerTest();

  it("names its file and leaves nothing behind on a full disk (needs /dev/full)", async function () {
    if (!existsSync("/dev/full")) this.skip();
    const out = inFolder("a.tar");
    symlinkSync("/dev/full", `${out}.part`);
    const written = writeArchive({ created: "", config: {}, layers: [] }, { out, name: "rhea:1", format: "oci" });
    await assert.rejects(written, /cannot write .*a\.tar \(ENOSPC/);
    assert.deepEqual(readdirSync(inFolder()), []);
  });

  it("names its blobs by their content and is the same every time", async () => {
    const image = {
      created: "2020-01-01T00:00:00.000Z",
      config: { User: "65532" },
      layers: [{ comment: "one", entries: new Map([["etc/x", file("x")]]) }],
    };
    const write = (/** @type {string} */ out) =>
      writeArchive(image, { out: inFolder(out), name: "rhea:1", format: "docker" });
    assert.deepEqual(await write("one.tar"), await write("two.tar"));
    assert.deepEqual(readFileSync(inFolder("one.tar")), readFileSync(inFolder("two.tar")));
    assert.equal(spawnSync("tar", ["-xf", "one.tar"], { cwd: inFolder() }).status, 0);
    const [manifest] = JSON.parse(readFileSync(inFolder("manifest.json"), "utf8"));
    assert.deepEqual(manifest.RepoTags, ["rhea:1"]);
    const config = JSON.parse(readFileSync(inFolder(manifest.Config), "utf8"));
    assert.deepEqual(
      config.rootfs.diff_ids,
      manifest.Layers.map((/** @type {string} */ path) => path.replace("blobs/sha256/", "sha256:")),
    );
    for (const path of [manifest.Config, ...manifest.Layers]) {
      const digest = createHash("sha256")
        .update(readFileSync(inFolder(path)))
        .digest("hex");
      assert.equal(path, `blobs/sha256/${digest}`);
    }
    const [entry] = JSON.parse(readFileSync(inFolder("index.json"), "utf8")).manifests;
    assert.equal(entry.annotations["io.containerd.image.name"], "docker.io/library/rhea:1");
  });
});

describe("packages of the image", () => {
  const lock = {
    store: { dependencies: { "@rhea/common": "1", level: "1" } },
    common: { dependencies: { yaml: "2" } },
    sim: { dependencies: { "fast-check": "1" } },
    "node_modules/@rhea/common": { link: true, resolved: "common" },
    "node_modules/level": { dependencies: { yaml: "1" }, optionalDependencies: { absent: "1" } },
    "node_modules/level/node_modules/yaml": {},
    "node_modules/yaml": {},
    "node_modules/fast-check": {},
  };

  it("are those that the programs reach, each as Node would find it", () => {
    assert.deepEqual(neededPackages(lock, ["store"]), [
      "common",
      "node_modules/level",
      "node_modules/level/node_modules/yaml",
      "node_modules/yaml",
      "store",
    ]);
  });

  it("refuses a lock file that lacks one", () => {
    const { "node_modules/yaml": _, ...torn } = lock;
    assert.throws(() => neededPackages(torn, ["store"]), /common needs yaml/);
  });
});

describe("bill of materials", () => {
  it("names Node and each version of a package once, and nothing that is only a folder of one", () => {
    const entries = new Map([
      ["app/node_modules/@a/b/package.json", file('{"name":"@a/b","version":"1.0.0"}')],
      ["app/node_modules/@a/b/esm/package.json", file('{"type":"module"}')],
      ["usr/share/doc/openssl/conda.json", file('{"name":"openssl","version":"3.0.0"}')],
      ["app/x/node_modules/@a/b/package.json", file('{"name":"@a/b","version":"1.0.0"}')],
      ["app/y/node_modules/@a/b/package.json", file('{"name":"@a/b","version":"2.0.0"}')],
    ]);
    const { components } = billOfMaterials({ name: "rhea", digest: "", created: "", nodeVersion: "1.2.3" }, [
      { entries },
    ]);
    assert.deepEqual(
      components.map(({ purl }) => purl),
      ["pkg:conda/openssl@3.0.0", "pkg:generic/node@1.2.3", "pkg:npm/%40a/b@1.0.0", "pkg:npm/%40a/b@2.0.0"],
    );
  });
});
