import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { brokenLinks } from "./broken-links.mjs";

/** Interpolated, so that the link check does not take this file's examples for references. */
const DOCS = "docs";

/** Checks a repository that has these files. */
function check(/** @type {Record<string, string>} */ files) {
  const root = mkdtempSync(join(tmpdir(), "rhea-links-"));
  try {
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(root, path)), { recursive: true });
      writeFileSync(join(root, path), text);
    }
    return brokenLinks(root, Object.keys(files));
  } finally {
    rmSync(root, { recursive: true, force: true });
  }
}

describe("link check", () => {
  it("accepts files, folders, escaped names and other hosts, and ignores code", () => {
    const page = "[a](../b%20c.md?plain=1) [b](../a/) [c](/100%.ts#L1) [d](..) [e](https://x.example/y) `[f](no.md)`";
    assert.deepEqual(check({ "a/a.md": `${page}\n\n    [g](no.md)`, "b c.md": "", "100%.ts": "" }), []);
  });

  for (const link of ["[x](B.md)", "![x](B.md)", "|h|\n|-|\n|[x](B.md)|", "[x]\n\n[x]: B.md", '<img src="B.md">']) {
    it(`reports the missing file in ${JSON.stringify(link)}`, () => {
      assert.deepEqual(check({ "a.md": link, "b.md": "" }), [
        `a.md:${link.split("\n").length}: B.md: B.md is not in the repository`,
      ]);
    });
  }

  it("derives anchors from headings as GitHub does", () => {
    const target = '# PD\'s `a_b<T>` & _more_\n# Twice\n# Twice\n<a id="own"></a>\n\n```\n# code\n```';
    const links = ["pds-a_bt--more", "twice-1", "own", "twice-2", "code"].map((anchor) => `[x](b#${anchor})\n`);
    assert.deepEqual(check({ "a.md": `${links.join("")}[x](#own)`, "b/README.md": target }), [
      "a.md:4: b#twice-2: b has no such heading",
      "a.md:5: b#code: b has no such heading",
      "a.md:6: #own: a.md has no such heading",
    ]);
  });

  it("accepts a name that the linked source file declares", () => {
    const source = "export function plan() {}\nclass Queue {\n  async #run(a: A): B {\n  }\n  send(\n  ) {}\n}";
    const page = ["plan", "Queue", "run", "send"].map((name) => `[\`${name}\`](b.ts)`).join(" ");
    assert.deepEqual(check({ "a.md": page, "b.ts": source }), []);
  });

  for (const source of ["function scaleIn() {}", "// scale", 'import { scale } from "c";', "{\n  scale(1);\n}"]) {
    it(`reports a name that the linked source file lacks: ${JSON.stringify(source)}`, () => {
      assert.deepEqual(check({ "a.md": "[`scale`](b.ts)", "b.ts": source }), ["a.md:1: b.ts: it declares no scale"]);
    });
  }

  it("reports a missing page that source code names", () => {
    const source = `// See ${DOCS}/a.md#top, https://x.example/${DOCS}/c.md.\nread("../${DOCS}/b.md");`;
    assert.deepEqual(check({ "src/a.ts": source, [`${DOCS}/a.md`]: "# Top" }), [
      `src/a.ts:2: ${DOCS}/b.md: ${DOCS}/b.md is not in the repository`,
    ]);
  });
});
