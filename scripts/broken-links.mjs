// Finds references to files and headings that do not exist. It reads only local files, so links to other hosts are not
// checked.
import { readFileSync } from "node:fs";
import { join, posix } from "node:path";
import GithubSlugger from "github-slugger";
import { marked } from "marked";

/** A page named in plain text by its path from the repository's root, possibly after some `../`. */
const NAMED_PAGE = /(?<![\w./-])(?:\.\.\/)*(docs\/[\w./-]+\.md(?:#[\w-]+)?)/g;
/** A link to a TypeScript file whose text is a name in that file. */
const NAMED_SYMBOL = /\[`(\w+)`\]\(([\w./-]+\.ts)\)/g;
const EXTERNAL = /^(?:[a-z][a-z\d+.-]*:|\/\/)/i;

/**
 * @param {readonly import("marked").Token[]} tokens
 * @returns {string} the text as rendered, from which GitHub derives a heading's anchor
 */
function plainText(tokens) {
  return tokens
    .filter(({ type }) => type !== "html" && type !== "image")
    .map((token) => ("tokens" in token && token.tokens ? plainText(token.tokens) : "text" in token ? token.text : ""))
    .join("");
}

/**
 * @param {string} markdown
 * @returns {{ links: string[], anchors: string[] }}
 */
function parsePage(markdown) {
  const slugger = new GithubSlugger();
  /** @type {ReturnType<typeof parsePage>} */
  const page = { links: [], anchors: [] };
  marked.walkTokens(marked.lexer(markdown), (token) => {
    if (token.type === "link" || token.type === "image") page.links.push(token.href);
    if (token.type === "heading") page.anchors.push(slugger.slug(plainText(token.tokens ?? [])));
    if (token.type !== "html") return;
    for (const [, attribute, value = ""] of token.raw.matchAll(/\s(href|src|id|name)="([^"]*)"/g))
      page[attribute === "href" || attribute === "src" ? "links" : "anchors"].push(value);
  });
  return page;
}

/** Decodes percent escapes. A stray `%` stands for itself. */
function decode(/** @type {string} */ text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/**
 * Whether TypeScript source declares a name, at the top level or as a member. A call, import or comment does not count.
 *
 * @param {string} source
 * @param {string} name
 */
function declares(source, name) {
  const topLevel = `^(?:export )?(?:async |abstract )?(?:function\\*?|class|interface|type|const) ${name}\\b`;
  // A call at a member's indentation ends in a semicolon.
  const member = `^  (?:async |static |get |readonly )*#?${name}(?:[?:]| =|[(<].*[^;\\n]$|\\($)`;
  return new RegExp(`${topLevel}|${member}`, "m").test(source);
}

/**
 * Checks the links of Markdown files, and the pages under docs/ that any other file names.
 *
 * @param {string} root
 * @param {readonly string[]} files all files of the repository, relative to `root`. Only these and their folders are
 *   valid targets, so a link to build output or with the wrong case fails on every machine.
 * @param {readonly string[]} [checked] the files whose references are checked
 * @returns {string[]} `FILE:LINE: TARGET: reason` for each broken target, once per file
 */
export function brokenLinks(root, files, checked = files) {
  const read = (/** @type {string} */ file) => readFileSync(join(root, file), "utf8");
  const pages = new Map(files.filter((file) => file.endsWith(".md")).map((file) => [file, parsePage(read(file))]));
  const existing = new Set(files);
  for (const path of existing) existing.add(posix.dirname(path));

  const problemOf = (/** @type {string} */ file, /** @type {string} */ link) => {
    const [path = "", anchor = ""] = link
      .replace(/\?[^#]*/, "")
      .split("#")
      .map(decode);
    const base = pages.has(file) && !path.startsWith("/") ? posix.dirname(file) : ".";
    const target = path === "" ? file : posix.join(base, path, ".");
    if (!existing.has(target)) return `${target} is not in the repository`;
    const page = pages.get(target) ?? pages.get(posix.join(target, "README.md"));
    return anchor === "" || page === undefined || page.anchors.includes(anchor)
      ? undefined
      : `${target} has no such heading`;
  };

  const missingName = (/** @type {string} */ file, /** @type {string} */ link) => {
    if (!pages.has(file) || !link.endsWith(".ts")) return undefined;
    const names = [...read(file).matchAll(NAMED_SYMBOL)].filter(([, , path]) => path === link).map(([, name]) => name);
    const missing = names.find((name = "") => !declares(read(posix.join(posix.dirname(file), link)), name));
    return missing && `it declares no ${missing}`;
  };

  return checked.flatMap((file) => {
    const text = read(file);
    const links = pages.get(file)?.links ?? [...text.matchAll(NAMED_PAGE)].map(([, page = ""]) => page);
    return [...new Set(links)].flatMap((link) => {
      const problem = EXTERNAL.test(link) ? undefined : (problemOf(file, link) ?? missingName(file, link));
      if (problem === undefined) return [];
      const offset = text.indexOf(text.includes(`(${link})`) ? `(${link})` : link);
      const line = text.substring(0, offset).split("\n").length;
      return [`${file}:${line}: ${link}: ${problem}`];
    });
  });
}
