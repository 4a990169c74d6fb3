// A lint rule that keeps comments within a width, because the formatter leaves them alone. Its fix reflows only the
// paragraph that is too wide. Code blocks, tables, directives, URLs and JSDoc types are never broken, so they may
// exceed it.

/** @typedef {Parameters<import("oxlint/plugins-dev").RuleTester["run"]>[1]} Rule */
/** @typedef {Parameters<NonNullable<Rule["create"]>>[0]["sourceCode"]} SourceCode */
/** @typedef {ReturnType<SourceCode["getAllComments"]>[number]} Comment */

const DIRECTIVE = /^\s*(?:(?:es|ox)lint-(?:dis|en)able|@ts-|(?:prettier|oxfmt)-ignore|\/ <|[#@] ?(?:source|__))/;
const LIST_MARKER = /^ *(?:[-*+]|\d+[.)]) +/;
/** Words that would begin a list item, tag, table, heading or quotation if they began a line. */
const MARKUP = /^(?:[-*+|>]$|#+$|\d+[.)]$|@)/;

/** @param {string} line */
const indentOf = (line) => line.slice(0, line.length - line.trimStart().length);

/**
 * Splits text where a line may break: at spaces outside code spans and braces.
 *
 * @param {string} text
 */
function wordsOf(text) {
  /** @type {string[]} */
  const words = [];
  for (const word of text.match(/(?:`[^`]*`|\S)+/g) ?? []) {
    const last = words.at(-1)?.replace(/`[^`]*`|"[^"]*"/g, "");
    const isInBraces = last !== undefined && last.split("{").length > last.split("}").length;
    const isTagHead = last !== undefined && /^@\w+$|^@(?:param|property|typedef) \{.*\}$/.test(last);
    if (isInBraces || isTagHead || (last !== undefined && MARKUP.test(word))) words[words.length - 1] += ` ${word}`;
    else words.push(word);
  }
  return words;
}

/**
 * Groups a comment's lines. `hanging` is the indent of a paragraph's further lines, and is absent where lines must stay
 * as they are.
 *
 * @param {readonly string[]} lines
 * @param {number} width
 */
function paragraphsOf(lines, width) {
  /** @type {{ lines: string[], hanging?: string }[]} */
  const paragraphs = [];
  let [isFenced, isExample] = [false, false];
  for (const line of lines) {
    const [isFence, isTag, marker] = [/^ *```/.test(line), line.startsWith("@"), LIST_MARKER.exec(line)?.[0]];
    if (isFence) isFenced = !isFenced;
    if (isTag && !isFenced) isExample = line.startsWith("@example");
    const isTable = /^ *\||\S {3,}\S/.test(line.replace(/`[^`]*`/g, "code"));
    const open = paragraphs.at(-1);
    if (isFence || isFenced || isExample || isTable || line === "" || DIRECTIVE.test(line))
      paragraphs.push({ lines: [line] });
    else if (isTag || marker) paragraphs.push({ lines: [line], hanging: " ".repeat(marker?.length ?? 2) });
    else if (open && continues(open, line, width)) open.lines.push(line);
    else paragraphs.push(line.startsWith("  ") ? { lines: [line] } : { lines: [line], hanging: "" });
  }
  return paragraphs;
}

/**
 * @param {{ lines: string[], hanging?: string }} paragraph
 * @param {string} line
 * @param {number} width
 */
function continues({ lines, hanging }, line, width) {
  if (hanging === undefined) return false;
  if (line.startsWith(" ")) return hanging !== "";
  const last = lines.at(-1) ?? "";
  if (!/[.:?!]$/.test(last)) return true;
  // The author broke the line after a sentence on purpose if the next word would have fitted.
  return hanging === "" && `${last} ${wordsOf(line)[0]}`.length > width;
}

/**
 * Refills each paragraph that has a line that is too wide.
 *
 * @param {readonly string[]} text the lines of a comment, without their comment markers
 * @param {number} width
 */
function reflow(text, width) {
  return paragraphsOf(text, width).flatMap(({ lines, hanging }) => {
    if (hanging === undefined || !lines.some((line) => line.length > width && wordsOf(line).length > 1)) return lines;
    const head = LIST_MARKER.exec(lines[0] ?? "")?.[0] ?? "";
    const [first, ...words] = wordsOf(
      lines.map((line, at) => (at === 0 ? line.slice(head.length) : line.trim())).join(" "),
    );
    const filled = [`${head}${first}`];
    for (const word of words) {
      if (`${filled.at(-1)} ${word}`.length > width) filled.push(hanging + word);
      else filled[filled.length - 1] += ` ${word}`;
    }
    return filled;
  });
}

/**
 * Wraps a block comment or a run of line comments.
 *
 * @param {string} source whole lines, with their indent
 * @param {number} max
 */
function wrap(source, max) {
  const indent = indentOf(source);
  const opener = /^\/\*\*?/.exec(source.trim())?.[0];
  const body =
    opener === undefined
      ? source
      : source
          .trim()
          .slice(opener.length, -2)
          .replace(/^ *\n|\s+$/g, "");
  const lines = body.split("\n").map((line) => line.replace(opener ? /^ *(?:\*(?: |$))?/ : /^ *\/\/ ?/, ""));
  const prefix = `${indent}${opener ? " *" : "//"} `;
  const wrapped = reflow(lines, max - prefix.length).map((line) => (prefix + line).trimEnd());
  if (wrapped.length === 1 && wrapped.join().length > max) return source;
  return (opener ? [indent + opener, ...wrapped, `${indent} */`] : wrapped).join("\n");
}

/**
 * The comments that end their line, except directives. Consecutive line comments on lines of their own form one run.
 *
 * @param {SourceCode} sourceCode
 */
function runsOf(sourceCode) {
  /** @type {{ first: Comment, last: Comment, code: string }[]} */
  const runs = [];
  for (const comment of sourceCode.getAllComments()) {
    const { start, end } = comment.loc;
    const endsLine = sourceCode.lines[end.line - 1]?.length === end.column;
    if (!endsLine || comment.type === "Shebang" || DIRECTIVE.test(comment.value)) continue;
    const code = sourceCode.lines[start.line - 1]?.slice(0, start.column).trimEnd() ?? "";
    const run = runs.at(-1);
    const isNext = run?.code === "" && run.last.type === "Line" && run.last.loc.end.line === start.line - 1;
    if (isNext && code === "" && comment.type === "Line") run.last = comment;
    else runs.push({ first: comment, last: comment, code });
  }
  return runs;
}

/**
 * Whether a trailing comment can move above its line. It cannot if the line closes something, begins inside a template
 * or JSX, or follows a directive.
 *
 * @param {SourceCode} sourceCode
 * @param {Comment} comment
 */
function canMoveUp(sourceCode, { loc: { start }, range }) {
  const [above = "", line = ""] = [sourceCode.lines[start.line - 2], sourceCode.lines[start.line - 1]];
  const enclosing = sourceCode.getNodeByRangeIndex(range[0] - start.column)?.type ?? "";
  return !/^\s*[)\]}*]/.test(line) && !/^(?:Template|JSX)/.test(enclosing) && !DIRECTIVE.test(above.trim().slice(2));
}

/** @type {Rule} The option is the number of columns. */
export const commentWidth = {
  meta: { fixable: "whitespace", schema: [{ type: "integer" }] },
  create: (context) => ({
    Program() {
      const { sourceCode } = context;
      const max = Number(context.options[0]);
      const isTooWide = (/** @type {string} */ text) => text.split("\n").some((line) => line.length > max);
      if (!isTooWide(sourceCode.text)) return;
      for (const { first, last, code } of runsOf(sourceCode)) {
        /** @type {[number, number]} */
        const range = [first.range[0] - first.loc.start.column, last.range[1]];
        const source = sourceCode.text.slice(...range);
        if (!isTooWide(source)) continue;
        const fixed =
          code === "" ? wrap(source, max) : `${wrap(indentOf(code) + source.slice(code.length).trim(), max)}\n${code}`;
        if (fixed === source) continue;
        context.report({
          node: first,
          message: `This comment exceeds ${max} columns.`,
          fix: (fixer) => (code === "" || canMoveUp(sourceCode, first) ? fixer.replaceTextRange(range, fixed) : null),
        });
      }
    },
  }),
};
