/**
 * The YAML reader of all programs: from the bytes of a file to plain values, with positions for messages. Messages can
 * quote the input, so a caller whose file may hold secrets must replace them.
 */
import type * as Yaml from "yaml";
import { loadYaml } from "../../lazy/yaml.cjs";
import { RheaError } from "../errors.js";
import { fileError, positionAt, type FileIssue } from "./file-error.js";
import { decodeText } from "./text.js";

/** Looks like a space, or like nothing, and arrives with text that is pasted from a web page. */
const INVISIBLE = /(?![ \t\n])[\p{Z}\p{Cc}\p{Cf}]/u;
/** Where a space would be syntax, YAML makes such a character part of an unquoted key or value. */
const MISTAKEN_FOR_SPACE = new RegExp(`(?:^|[-: ])${INVISIBLE.source}|${INVISIBLE.source}(?:$|[ #])`, "u");
const BOOLEAN_IN_1_1 = /^(?:[yYnN]|yes|Yes|YES|no|No|NO|on|On|ON|off|Off|OFF)$/;
/** Octal with a leading zero, binary, a signed or upper-case prefix, and underscores. */
const NUMBER_IN_1_1 =
  /^(?:[-+]?0(?:[0-7]+|[bB][01_]+|[XO][\da-fA-F_]+)|[-+]0[xo][\da-fA-F_]+|(?=.*_)[-+]?(?:0x[\da-fA-F_]+|\.?\d[\d_.]*(?:[eE][-+]?\d+)?))$/;

/** Something wrong in a document, at the keys and list indexes that lead to it. */
export interface YamlIssue {
  readonly path: readonly (string | number)[];
  /** Whether the key itself is wrong, rather than its value. */
  readonly atKey: boolean;
  readonly message: string;
}

export interface YamlDocument {
  /** With aliases and merge keys (`<<`) resolved. */
  readonly value: unknown;
  /**
   * Gives an issue its position, for `fileError`. A path that the document lacks gets the position of its nearest
   * parent.
   */
  locate(issue: YamlIssue): FileIssue;
  /**
   * Throws INVALID_CONFIG where `value` differs from what was written: a tag such as `!vault` was dropped, or a key
   * such as `1.10` became a number.
   */
  requireLiteral(): void;
  /**
   * Throws INVALID_CONFIG for an unquoted word or number that kubectl, which reads YAML 1.1, takes for something else,
   * such as `on` or `010`. It looks below every `field` of a map named `parent`.
   */
  requireUnambiguous(parent: string, field: string): void;
}

let library: ReturnType<typeof loadYaml> | undefined;

/** Loaded on first use: most commands read no YAML, and start faster without it. */
function yaml(): ReturnType<typeof loadYaml> {
  return (library ??= loadYaml());
}

/**
 * Parses the documents of a YAML 1.2 or JSON file, and leaves out the empty ones. Lines may end in LF, CRLF or CR.
 *
 * @param file the name for messages
 * @param content text, or bytes in an encoding that `decodeText` accepts.
 * @param rules `uniqueKeys: false` allows repeated keys, of which the last wins
 * @throws RheaError INVALID_CONFIG with file, line and column
 */
export function parseYaml(
  file: string,
  content: string | Uint8Array,
  rules: { readonly uniqueKeys?: boolean } = {},
): YamlDocument[] {
  const text = (typeof content === "string" ? content : decodeText(content, file)).replace(/\r\n?/g, "\n");
  const options = {
    prettyErrors: false,
    schema: "core",
    resolveKnownTags: false,
    merge: true,
    uniqueKeys: rules.uniqueKeys ?? true,
    logLevel: "error",
  } as const;
  const documents = yaml().parseAllDocuments(text, options);
  // Syntax errors after the first are mostly its consequences.
  const [error] = "empty" in documents ? documents.errors : documents.flatMap(({ errors }) => errors);
  const refuse = (offset: number, message: string): RheaError => fileError(file, [issueAt(text, offset, message)]);
  for (const document of documents) requireOrdinarySpaces(document, refuse);
  if (error !== undefined) throw refuse(error.pos[0], error.message);
  return documents
    .map((document): YamlDocument => ({
      value: valueOf(document, refuse),
      requireLiteral: () => requireLiteral(document, refuse),
      requireUnambiguous: (parent, field) => requireUnambiguous(document, [parent, field], refuse),
      locate: (issue) => issueAt(text, offsetOf(document, issue), issue.message),
    }))
    .filter(({ value }) => value !== null);
}

/** Also names an invisible character on the line, since it is the likely cause. */
function issueAt(text: string, offset: number, message: string): FileIssue {
  const position = positionAt(text, offset);
  const line = text.split("\n")[position.line - 1] ?? "";
  // oxlint-disable-next-line rhea/no-message-matching -- it only avoids naming the character twice
  const isCause = INVISIBLE.test(line) && !message.includes(nameInvisible(line));
  return { ...position, message: isCause ? `${message}; the line has ${nameInvisible(line)}` : message };
}

function nameInvisible(text: string): string {
  const code = INVISIBLE.exec(text)?.[0].codePointAt(0) ?? 0;
  return `the invisible character U+${code.toString(16).toUpperCase().padStart(4, "0")}`;
}

function requireOrdinarySpaces(document: Yaml.Document, refuse: (offset: number, message: string) => RheaError): void {
  yaml().visit(document, {
    Scalar: (_key, { range, type, source = "" }) => {
      const found = type === "PLAIN" ? MISTAKEN_FOR_SPACE.exec(source)?.[0] : undefined;
      if (found === undefined) return;
      throw refuse(range?.[0] ?? 0, `this text has ${nameInvisible(found)}: type an ordinary space, or add quotes`);
    },
  });
}

function valueOf(document: Yaml.Document.Parsed, refuse: (offset: number, message: string) => RheaError): unknown {
  yaml().visit(document, {
    Alias: (_key, alias, ancestors) => {
      const [target, offset] = [alias.resolve(document), alias.range?.[0] ?? 0];
      if (target === undefined)
        throw refuse(offset, `the alias *${alias.source} refers to no earlier anchor: &${alias.source} is missing`);
      if (ancestors.includes(target)) throw refuse(offset, `*${alias.source} refers to a value that contains it`);
    },
    Scalar: (_key, { value, range }) => {
      if (typeof value === "string" && !value.isWellFormed())
        throw refuse(range?.[0] ?? 0, "this text is not valid Unicode: it has half of a surrogate pair");
    },
  });
  try {
    return document.toJS();
  } catch (cause) {
    // Aliases that multiply without bounds, or a merge key whose value is no map.
    throw refuse(document.range[0], `the document cannot be read: ${RheaError.from(cause).message}`);
  }
}

function requireLiteral(document: Yaml.Document.Parsed, refuse: (offset: number, message: string) => RheaError): void {
  const { visit, isScalar } = yaml();
  visit(document, {
    Node: (role, node) => {
      const offset = node.range?.[0] ?? 0;
      if (node.tag !== undefined && node.tag !== "tag:yaml.org,2002:str")
        throw refuse(offset, "YAML tags are not supported: if the value starts with !, put it in quotes");
      if (role !== "key") return;
      const isLiteral =
        isScalar(node) &&
        (node.source === "<<" ||
          typeof node.value === "string" ||
          (node.value !== null && JSON.stringify(node.value) === node.source));
      if (!isLiteral) throw refuse(offset, "this key is not text: put it in quotes");
    },
  });
}

function requireUnambiguous(
  document: Yaml.Document.Parsed,
  [parent, field]: readonly [string, string],
  refuse: (offset: number, message: string) => RheaError,
): void {
  const { visit, isAlias, isNode, isPair, isScalar } = yaml();
  const nameOf = (pair: unknown): unknown => (isPair(pair) && isScalar(pair.key) ? pair.key.value : undefined);
  const roots = new Set<unknown>();
  visit(document, {
    Pair: (_key, pair, ancestors) => {
      if (nameOf(pair) === field && nameOf(ancestors.at(-2)) === parent) roots.add(pair.value);
    },
  });
  // The loop also visits the targets of aliases that it adds.
  for (const root of roots)
    visit(isNode(root) ? root : null, (_key, node) => {
      if (isAlias(node)) roots.add(node.resolve(document));
      if (!isScalar(node) || node.type !== "PLAIN" || node.tag !== undefined) return;
      const { source = "", range } = node;
      if (BOOLEAN_IN_1_1.test(source))
        throw refuse(range?.[0] ?? 0, `kubectl reads ${source} as a boolean: put it in quotes, or write true or false`);
      if (NUMBER_IN_1_1.test(source))
        throw refuse(
          range?.[0] ?? 0,
          `kubectl reads ${source} differently: put it in quotes, or write a plain decimal`,
        );
    });
}

function offsetOf(document: Yaml.Document.Parsed, { path, atKey }: YamlIssue): number {
  const { isMap, isNode, isScalar, isSeq } = yaml();
  let node: unknown = document.contents;
  let offset = document.contents?.range[0] ?? 0;
  for (const [depth, step] of path.entries()) {
    const pair = isMap(node)
      ? node.items.find(({ key }) => isScalar(key) && String(key.value) === String(step))
      : undefined;
    node = isSeq(node) ? node.items[Number(step)] : pair?.value;
    // A map starts on the line below its key, where a message would seem to be about its first entry.
    const pointsAtKey = (atKey && depth === path.length - 1) || isMap(node) || node === null;
    const target = pair !== undefined && pointsAtKey ? pair.key : node;
    if (isNode(target)) offset = target.range?.[0] ?? offset;
  }
  return offset;
}
