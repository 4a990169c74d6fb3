/** `npm run release`, with its output read by the tools that users would use. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { inClone } from "./harness/page.js";
import { areInstalled } from "./harness/process.js";
import { prebuiltRelease } from "./harness/release.js";

const versionIn = (json: string) => (JSON.parse(json) as { version: string }).version;
const VERSION = versionIn(readFileSync(inClone("package.json"), "utf8"));
const PACKAGES = ["rhea", "rhea-client", "rhea-embedded", "rhea-raft", "rheactl"].map(
  (name) => `${name}-${VERSION}.tgz`,
);
const ARCHIVE = `rhea-image-${VERSION}.tar`;
const CHART = `rhea-chart-${VERSION}.tgz`;
const MANIFEST = `rhea-operator-${VERSION}.yaml`;

/** The operator's image, and its default image for clusters. */
const imagesIn = (yaml: string) => yaml.match(/(?<=^ +image: |--default-image=)\S+/gm);

/** `registry` and `path` are the parts of the image's name. */
const RELEASES = [
  { title: "a release", registry: "", path: "rhea" },
  { title: "a release with --image-repository @long", registry: "registry.example:5000", path: "team/rhea" },
];

for (const { title, registry, path } of RELEASES)
  describe(`${title} (needs Linux on x64 and micromamba)`, function () {
    this.timeout(600_000);
    const isDefault = registry === "";
    const repository = isDefault ? path : `${registry}/${path}`;
    const image = `${repository}:${VERSION}`;
    let scratch: string;
    let folder: string;
    const run = (program: string, ...args: string[]) => execFileSync(program, args, { cwd: folder, encoding: "utf8" });

    before(function () {
      scratch = mkdtempSync(join(tmpdir(), "rhea-release-"));
      const prebuilt = isDefault ? prebuiltRelease() : undefined;
      folder = prebuilt ?? join(scratch, "new folder");
      if (prebuilt !== undefined) return;
      if (process.platform !== "linux" || process.arch !== "x64") this.skip();
      if (!areInstalled("micromamba")) this.skip();
      const options = [...(isDefault ? [] : ["--image-repository", repository]), "--expect-version", `v${VERSION}`];
      execFileSync(process.execPath, [inClone("scripts/release.mjs"), folder, ...options]);
    });
    after(() => rmSync(scratch, { recursive: true, force: true }));

    it("has a valid checksum for each of its files", () => {
      const files = [...PACKAGES, ARCHIVE, `${ARCHIVE}.cdx.json`, CHART, MANIFEST].sort();
      assert.deepEqual(readdirSync(folder).sort(), ["SHA256SUMS", ...files]);
      assert.equal(run("sha256sum", "-c", "SHA256SUMS"), files.map((file) => `${file}: OK\n`).join(""));
    });

    it("has packages of its version", () => {
      for (const file of PACKAGES) assert.equal(versionIn(run("tar", "-xzOf", file, "package/package.json")), VERSION);
    });

    it("has the compiled binding for x64 and arm64 in each package that opens LevelDB", () => {
      for (const file of PACKAGES) {
        const found = run("tar", "-tzf", file).match(/(?<=^package\/binding\/prebuilds\/).*(?=\/rhea-.*\.node$)/gm);
        assert.deepEqual(found?.sort(), /client|raft/.test(file) ? undefined : ["linux-arm64", "linux-x64"], file);
      }
    });

    it("has an image of the chosen name, whose programs load without the clone", () => {
      run("tar", "-xf", ARCHIVE, "-C", scratch);
      const manifest = readFileSync(join(scratch, "manifest.json"), "utf8");
      const [{ RepoTags, Layers }] = JSON.parse(manifest) as [{ RepoTags: string[]; Layers: string[] }];
      assert.deepEqual(RepoTags, [image]);
      // The first layer is Node, which the build itself has started.
      for (const layer of Layers.slice(1)) run("tar", "-xf", join(scratch, layer), "-C", scratch);
      const programs = {
        store: "rhea-store",
        pd: "rhea-pd",
        gateway: "rhea-gateway",
        operator: "rhea-operator",
        cli: "rheactl",
      };
      for (const [workspace, program] of Object.entries(programs)) {
        const main = join(scratch, "opt/rhea", workspace, "dist/bin", `${program}.js`);
        assert.match(run(process.execPath, main, "--help"), /^ {2}--[a-z]/m);
      }
    });

    it("lists conda-forge's Node 26 in its SBOM, whichever Node built it", () => {
      const sbom = readFileSync(join(folder, `${ARCHIVE}.cdx.json`), "utf8");
      assert.match(sbom, /"pkg:conda\/nodejs@(26\.[\d.]+)".*"pkg:generic\/node@\1"/s);
    });

    it("has a manifest that names the image", () => {
      assert.deepEqual(imagesIn(readFileSync(join(folder, MANIFEST), "utf8")), [image, image]);
    });

    it("has a chart that renders like the source chart with that image (needs helm)", function () {
      if (!areInstalled("helm")) this.skip();
      const render = (...args: string[]) =>
        run("helm", "template", "rhea", "--no-hooks", "--kube-version=1.34.0", ...args);
      const values = `--set=image.registry=${registry},image.repository=${path}`;
      assert.equal(render(CHART), render(inClone("charts/rhea"), values));
      const mirrored = `mirror.example/${path}:${VERSION}`;
      assert.deepEqual(imagesIn(render(CHART, "--set=image.registry=mirror.example")), [mirrored, mirrored]);
    });
  });
