import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ROOT } from "./setup.mjs";

const LONG = "one two three four five six seven";

/** @type {Record<string, [string, string]>} At 30 columns. */
const FIXED = {
  "a doc comment of one line": [`  /** ${LONG} */`, "  /**\n   * one two three four five\n   * six seven\n   */"],
  "only the wide paragraph": [
    `// a\n// b\n//\n// ${LONG}\n// eight`,
    "// a\n// b\n//\n// one two three four five six\n// seven eight",
  ],
  "around a deliberate break": [`// Title.\n// ${LONG}`, "// Title.\n// one two three four five six\n// seven"],
  "list items": [
    `// 1. ${LONG}\n//    eight\n// 2. b`,
    "// 1. one two three four five\n//    six seven eight\n// 2. b",
  ],
  tags: [
    `/**\n * @param a ${LONG}\n * @returns b\n */`,
    "/**\n * @param a one two three four\n *   five six seven\n * @returns b\n */",
  ],
  "around code spans and links": [
    "// one two three four `a b c d` five six {@link a b}",
    "// one two three four\n// `a b c d` five six\n// {@link a b}",
  ],
  "without starting a list": ["// one two three four five six - 1", "// one two three four five\n// six - 1"],
  "a trailing comment": ['  f("é"); // one two three four five', '  // one two three four five\n  f("é");'],
  "above a directive": [
    `// ${LONG}\n// @ts-ignore\nf();`,
    "// one two three four five six\n// seven\n// @ts-ignore\nf();",
  ],
};
const ALLOWED = {
  "a URL": "// https://example.com/one/two/three",
  "a directive": `// @ts-expect-error ${LONG}`,
  "fenced code": `// \`\`\`\n// ${LONG}\n// \`\`\``,
  "indented code": `// Run:\n//     ${LONG}`,
  "an example": `/**\n * @example\n * ${LONG}\n */`,
  "a table": `// | ${LONG} |`,
  "a type": "/** @typedef {{ a: string, b: { c: number } }} Name */",
  "a string": `f(\`\n// ${LONG}\n\`);`,
};
const REPORTED = {
  "after a template": `f(\`\na\`); // ${LONG}`,
  "after a closing brace": `{\n} // ${LONG}`,
  "below a directive": `// @ts-ignore\nf(); // ${LONG}`,
};

describe("the comment width rule @slow", function () {
  this.timeout(60_000);
  const cases = [
    ...Object.entries(FIXED).map(([name, [given, text]]) => ({
      title: `wraps ${name}`,
      given,
      text,
      isReported: false,
    })),
    ...Object.entries(ALLOWED).map(([name, text]) => ({
      title: `allows ${name}`,
      given: text,
      text,
      isReported: false,
    })),
    ...Object.entries(REPORTED).map(([name, text]) => ({
      title: `reports but does not move a comment ${name}`,
      given: text,
      text,
      isReported: true,
    })),
  ];
  let folder = "";
  /** @type {{ filename: string }[]} */
  let remaining = [];

  before(() => {
    folder = mkdtempSync(join(tmpdir(), "rhea-comments-"));
    const config = {
      jsPlugins: [join(ROOT, "scripts/lint-rules.mjs")],
      categories: { correctness: "off" },
      rules: { "rhea/comment-width": ["error", 30] },
    };
    writeFileSync(join(folder, ".oxlintrc.json"), JSON.stringify(config));
    cases.forEach(({ given }, at) => writeFileSync(join(folder, `${at}.ts`), given));
    const lint = (/** @type {string} */ flag) =>
      spawnSync(join(ROOT, "node_modules/.bin/oxlint"), [flag], { cwd: folder, encoding: "utf8" }).stdout;
    lint("--fix");
    remaining = JSON.parse(lint("--format=json")).diagnostics;
  });
  after(() => rmSync(folder, { recursive: true }));

  for (const [at, { title, text, isReported }] of cases.entries())
    it(title, () => {
      assert.equal(readFileSync(join(folder, `${at}.ts`), "utf8"), text);
      assert.equal(
        remaining.some(({ filename }) => filename === `${at}.ts`),
        isReported,
      );
    });
});
