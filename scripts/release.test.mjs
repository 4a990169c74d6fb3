// What a release refuses. e2e/release.test.ts makes a whole one.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, readFileSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { folderPerTest } from "@rhea/testkit";
import { chartArchive, plainManifest } from "./release/chart.mjs";
import { commonVersion, declaredVersions, writeVersion } from "./release/versions.mjs";
import { ROOT } from "./setup.mjs";

describe("release versions", () => {
  it("agree in this repository", () => {
    assert.match(commonVersion(declaredVersions(ROOT)), /^\d+\.\d+\.\d+/);
  });

  it("are refused with every place that differs", () => {
    const versions = declaredVersions(ROOT).map(({ place }) => ({
      place,
      version: /^client\/|Chart/.test(place) ? "1.0.0" : "2.0.0",
    }));
    assert.throws(() => commonVersion(versions), {
      message:
        "package.json has version 2.0.0, but\n  client/package.json has 1.0.0\n  charts/rhea/Chart.yaml has 1.0.0",
    });
  });
});

describe("a new version", () => {
  const inFolder = folderPerTest();
  const read = (/** @type {string} */ file) => readFileSync(inFolder(file), "utf8");
  const edit = (/** @type {string} */ file, /** @type {RegExp} */ old, /** @type {string} */ text) =>
    writeFileSync(inFolder(file), read(file).replace(old, text));

  beforeEach(() => {
    for (const file of new Set(declaredVersions(ROOT).map(({ place }) => place.replace(/ .*/, ""))))
      cpSync(join(ROOT, file), inFolder(file));
  });

  it("is written everywhere but in the generated manifest and the changelog", () => {
    writeVersion(inFolder(), "99.0.0-rc.1");
    const behind = declaredVersions(inFolder()).filter(({ version }) => version !== "99.0.0-rc.1");
    assert.deepEqual(
      behind.map(({ place }) => place),
      ["charts/rhea-operator.yaml", "CHANGELOG.md (its first section)"],
    );
  });

  it("changes all of our packages in the lock file, and no others", () => {
    const before = JSON.parse(read("package-lock.json")).packages;
    writeVersion(inFolder(), "99.0.0");
    for (const [path, entry] of Object.entries(JSON.parse(read("package-lock.json")).packages)) {
      if (path.includes("node_modules/")) assert.deepEqual(entry, before[path]);
      else assert.equal(entry.version, "99.0.0", path);
    }
  });

  /** @type {[what: string, file: string, old: RegExp, text: string][]} */
  const omissions = [
    ["a section in the changelog", "CHANGELOG.md", /^## .*/m, "## 0.0.1"],
    ["a dependency on a workspace", "cli/package.json", /(?<="@rhea\/store": ")[^"]+/, "0.0.1"],
    ["the chart's appVersion", "charts/rhea/Chart.yaml", /^appVersion: .*/m, 'appVersion: "0.0.1"'],
    ["one of an example's images", "examples/app/job.yaml", /image: .*/, "image: rhea:0.0.1"],
  ];
  for (const [what, file, old, text] of omissions) {
    it(`is refused if it misses ${what}`, () => {
      edit(file, old, text);
      assert.throws(() => commonVersion(declaredVersions(inFolder())), new RegExp(`but\n  ${file}.* has 0\\.0\\.1$`));
    });
  }
});

describe("a release's image repository", () => {
  const repository = "registry.example:5000/team/rhea";

  it("is in the manifest, for the operator and its clusters", () => {
    const names = plainManifest(ROOT, repository).match(/(?<=^ +image: |--default-image=)\S+(?=:)/gm);
    assert.deepEqual(names, [repository, repository]);
  });

  it("is in the chart's values, with the registry apart", async () => {
    const chart = gunzipSync(await chartArchive(ROOT, repository)).toString();
    assert.match(chart, /^ {2}registry: "?registry\.example:5000\b/m);
    assert.match(chart, /^ {2}repository: "?team\/rhea\b/m);
  });
});

describe("release arguments", () => {
  const inFolder = folderPerTest();

  /** @type {[string[], RegExp][]} */
  const cases = [
    [["a", "b"], /exactly one folder/],
    [["."], /is not empty/],
    [["out", "--image-repository", "team/rhea:1"], /team\/rhea:1: .* without a tag/],
    [["out", "--expect-version", "v99.0.0"], /--expect-version has 99\.0\.0/],
    [["out", "--push"], /Unknown option '--push'/],
    [["out"], /the pinned Node .* is unavailable: .*\nTo release without it, .* --node PATH/],
  ];
  for (const [args, message] of cases) {
    it(`refuses \`${args.join(" ")}\` and writes nothing`, () => {
      writeFileSync(inFolder("mine"), "");
      const { status, stderr } = spawnSync(process.execPath, [join(ROOT, "scripts/release.mjs"), ...args], {
        // With a file as its cache directory, the pinned Node cannot be installed.
        env: { ...process.env, INIT_CWD: inFolder(), XDG_CACHE_HOME: inFolder("mine") },
        encoding: "utf8",
      });
      assert.match(stderr, message);
      assert.equal(status, 1);
      assert.deepEqual(readdirSync(inFolder()), ["mine"]);
    });
  }
});
