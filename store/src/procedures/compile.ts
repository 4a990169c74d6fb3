/**
 * Compiles a stored procedure: instruments its JavaScript to count steps, and rejects known nondeterministic
 * constructs.
 *
 * Warning: every replica runs the code, and the sandbox does not guarantee determinism. A procedure that escapes it can
 * make replicas diverge (docs/internals/procedures.md#known-limits).
 */
import { createHash } from "node:crypto";
import type * as Acorn from "acorn";
import { RheaError } from "@rhea/common";
import { loadAcorn } from "../../lazy/acorn.cjs";
import { nameProblem } from "@rhea/proto";
import type { Procedure } from "../base/api.js";
import { PROPERTIES } from "./built-ins.js";
import { isObject } from "./meter.js";
import { HOOKS } from "./realm.js";
import { runProcedure } from "./run.js";

interface Source {
  readonly file: string;
  readonly text: string;
}

type Node = Acorn.AnyNode;

const MAX_PROCEDURES = 64;
/** Every entry that calls a procedure carries its code. */
const MAX_CODE_BYTES = 32 << 10;
/** Replicas of two releases run the same code, so this must not follow the version of Node. */
const LANGUAGE = { ecmaVersion: 2022, sourceType: "module", locations: true, preserveParens: true } as const;
/** Commonly used globals that the sandbox lacks. They are rejected at compile time instead of failing at run time. */
const ABSENT = new Set(
  `Date Promise RegExp Symbol Intl Reflect Proxy Function WeakRef Uint8Array Buffer TextEncoder TextDecoder globalThis eval require console
  setTimeout setInterval queueMicrotask structuredClone fetch crypto performance`.split(/\s+/),
);
/** Globals that are available only as functions of `Number`. */
const OF_NUMBER = new Set(["parseInt", "parseFloat", "isNaN", "isFinite"]);
/** Commonly used methods that the sandbox lacks. A run-time error would not name them. */
const ABSENT_METHODS = new Set(
  `replace replaceAll match matchAll toUpperCase toLowerCase localeCompare normalize substr toLocaleString flat flatMap toSorted toReversed
  toSpliced hasOwnProperty toPrecision call apply bind`.split(/\s+/),
);
/** Operators that do not scan a string operand. `+` is charged for its result instead. */
const UNMETERED_OPERATORS = new Set([
  "+",
  "+=",
  "=",
  "&&=",
  "||=",
  "??=",
  "instanceof",
  "typeof",
  "void",
  "delete",
  "!",
]);
const GROWING = new Set(["+", "*", "<<", ">>", "+=", "*=", "<<=", ">>="]);

/** Throws INVALID_CONFIG, naming the file and, where there is one, the line. */
export function compileProcedures(sources: readonly Source[]): Procedure[] {
  if (sources.length > MAX_PROCEDURES)
    throw new RheaError(
      "INVALID_CONFIG",
      `procedures: ${sources.length} modules; at most ${MAX_PROCEDURES} are allowed`,
    );
  const files = new Map<string, string>();
  return sources.map((source) => {
    const procedure = compile(source);
    const id = `${procedure.name}@${procedure.version}`;
    const other = files.get(id);
    if (other !== undefined) refuse(source.file, `${id} is in ${other} too: remove one, or raise its version`);
    files.set(id, source.file);
    return procedure;
  });
}

function refuse(file: string, why: string, line?: number): never {
  const [place, details] = line === undefined ? [file, { file }] : [`${file}:${line}`, { file, line }];
  throw new RheaError("INVALID_CONFIG", `procedure ${place}: ${why}`, { details });
}

function compile({ file, text: given }: Source): Procedure {
  const text = withoutComments(file, given);
  const program = parse(file, text);
  const code = `${emit({ file, text }, program)}\nreturn run;`;
  const { name, version, run } = exportsOf(program);
  if (name === undefined || version === undefined || run !== "function")
    refuse(file, 'it must have `export const name = "..."`, `export const version = 1` and `export function run`');
  const problem = nameProblem({ name, version });
  if (problem !== undefined) refuse(file, problem);
  const bytes = Buffer.byteLength(code);
  if (bytes > MAX_CODE_BYTES)
    refuse(file, `it has ${bytes} bytes once compiled; at most ${MAX_CODE_BYTES} are allowed`);
  let trial;
  try {
    trial = runProcedure(code, [], undefined);
  } catch (cause) {
    refuse(file, `it cannot be compiled: ${String((cause as Partial<Error>).message)}`);
  }
  if (trial.kind === "failed") refuse(file, `its top level fails: ${trial.why}`);
  // Stores compare this digest before a call. It covers the source as given, so it is the same in all versions.
  const digest = createHash("sha256").update(given).digest("hex");
  return { name: name as string, version: version as number, code, digest };
}

function parse(file: string, text: string, onComment: Acorn.Comment[] = []): Acorn.Program {
  // Loaded when it is needed: most stores have no procedures, and start faster.
  const acorn = loadAcorn();
  try {
    return acorn.parse(text, { ...LANGUAGE, onComment });
  } catch (cause) {
    const { loc } = cause as { loc?: Acorn.Position };
    refuse(file, RheaError.from(cause).message, loc?.line);
  }
}

/** Strips comments without changing line numbers. */
function withoutComments(file: string, text: string): string {
  const comments: Acorn.Comment[] = [];
  parse(file, text, comments);
  return comments.reduceRight(
    (rest, { start, end }) => `${rest.slice(0, start)} ${text.slice(start, end).replace(/.+/g, "")}${rest.slice(end)}`,
    text,
  );
}

/** Exported constants by their literal values; "function" for a function. */
function exportsOf({ body }: Acorn.Program): Record<string, unknown> {
  const found: Record<string, unknown> = {};
  for (const statement of body) {
    const declaration = statement.type === "ExportNamedDeclaration" ? statement.declaration : undefined;
    if (declaration?.type === "FunctionDeclaration") found[declaration.id.name] = "function";
    if (declaration?.type !== "VariableDeclaration") continue;
    for (const { id, init } of declaration.declarations)
      if (id.type === "Identifier" && init?.type === "Literal") found[id.name] = init.value;
  }
  return found;
}

function findProblem(node: Node): string | undefined {
  if (("async" in node && node.async) || ("generator" in node && node.generator) || ("await" in node && node.await))
    return "async functions and generators are not available: a procedure runs in one go";
  if ("operator" in node && node.operator.startsWith("**")) return "** is not available: machines round it differently";
  if ("regex" in node) return "regular expressions are not available: their time has no bound";
  switch (node.type) {
    case "Identifier":
      if (OF_NUMBER.has(node.name)) return `${node.name} is not available: write Number.${node.name}`;
      return ABSENT.has(node.name) || node.name === HOOKS ? `${node.name} is not available` : undefined;
    case "MemberExpression":
      return memberProblem(node);
    case "CallExpression":
      return calleeProblem(node.callee);
    case "ArrayPattern":
    case "ObjectPattern":
      return childrenOf(node).some(({ type }) => type === "RestElement")
        ? "`...` is not available in destructuring, as its work cannot be counted: use slice, or copy and delete"
        : undefined;
    case "ExportNamedDeclaration":
      return node.declaration ? undefined : "write `export` before the declaration itself";
    case "ExportDefaultDeclaration":
      return "a default export is not used: write `export function run`";
    case "ImportDeclaration":
    case "ImportExpression":
    case "ExportAllDeclaration":
    case "MetaProperty":
      return "a procedure is one file, and imports nothing";
    case "AwaitExpression":
    case "TaggedTemplateExpression":
      return "await and tagged templates are not available";
    default:
      return undefined;
  }
}

function calleeProblem(callee: Node): string | undefined {
  if (callee.type !== "MemberExpression" || callee.computed || callee.property.type !== "Identifier") return undefined;
  const { name } = callee.property;
  return ABSENT_METHODS.has(name) ? `no method is called ${name} here; give one of your own another name` : undefined;
}

function memberProblem({ object, property, computed }: Acorn.MemberExpression): string | undefined {
  if (computed || object.type !== "Identifier" || property.type !== "Identifier") return undefined;
  const allowed = Object.hasOwn(PROPERTIES, object.name) ? PROPERTIES[object.name] : undefined;
  // Constants such as Number.MAX_SAFE_INTEGER are all there.
  if (allowed === undefined || Object.hasOwn(allowed, property.name) || /^[A-Z]/.test(property.name)) return undefined;
  return `${object.name}.${property.name} is not available`;
}

/** A node's children in source order, except identifiers that only name a property. */
function childrenOf(node: Node): Node[] {
  const isNamed = "computed" in node && !node.computed;
  return Object.entries(node)
    .flatMap(([field, value]: [string, unknown]) => (isNamed && (field === "key" || field === "property") ? [] : value))
    .filter((value): value is Node => isObject(value) && "type" in value)
    .sort((a, b) => a.start - b.start);
}

/** The text of a node, with the calls of the hooks in it. */
function emit(source: Source, node: Node, isWritten = false): string {
  const problem = findProblem(node);
  if (problem !== undefined) refuse(source.file, `${problem} (see docs/guides/procedures.md)`, node.loc?.start.line);
  if (node.type === "ExportNamedDeclaration" && node.declaration) return emit(source, node.declaration);
  if (isWritten && node.type === "MemberExpression" && mayLengthen(node)) {
    const key = node.computed ? `(${emit(source, node.property)})` : '"length"';
    return ` ${HOOKS}.place(${emit(source, node.object)},${key}).value`;
  }
  let [code, at] = ["", node.start];
  for (const child of childrenOf(node)) {
    code +=
      source.text.slice(at, child.start) + inPlace(node, child, emit(source, child, writes(node, child, isWritten)));
    at = child.end;
  }
  code += source.text.slice(at, node.end);
  const mayGrow =
    node.type === "TemplateLiteral" || ("left" in node && "operator" in node && GROWING.has(node.operator));
  return mayGrow ? ` ${HOOKS}.made(${code})` : code;
}

function mayLengthen({ object, property, computed }: Acorn.MemberExpression): boolean {
  return object.type !== "Super" && (computed || (property.type === "Identifier" && property.name === "length"));
}

/** Whether `child` is an assignment target. `isWritten` says the same of `parent`. */
function writes(parent: Node, child: Node, isWritten: boolean): boolean {
  switch (parent.type) {
    case "AssignmentExpression":
    case "AssignmentPattern":
    case "ForInStatement":
    case "ForOfStatement":
      return child === parent.left;
    case "UpdateExpression":
    case "ArrayPattern":
    case "ObjectPattern":
      return true;
    case "Property":
      return isWritten && child === parent.value;
    case "ParenthesizedExpression":
      return isWritten;
    default:
      return false;
  }
}

function asOperand(
  parent: Acorn.BinaryExpression | Acorn.AssignmentExpression | Acorn.UnaryExpression,
  child: Node,
  code: string,
): string {
  if (parent.type === "UnaryExpression")
    return parent.operator !== "+" && UNMETERED_OPERATORS.has(parent.operator) ? code : asSeen(child, code);
  if (UNMETERED_OPERATORS.has(parent.operator) || (parent.type === "AssignmentExpression" && child === parent.left))
    return code;
  return child === parent.right && /^(<<|>>)=?$/.test(parent.operator)
    ? ` ${HOOKS}.shift(${code})`
    : asSeen(child, code);
}

function asSeen({ type }: Node, code: string): string {
  return type === "Literal" || type === "PrivateIdentifier" ? code : ` ${HOOKS}.seen((${code}))`;
}

/** Wraps a child's code in the hooks that its position in the parent requires. */
function inPlace(parent: Node, child: Node, code: string): string {
  const step = `${HOOKS}.step(${child.loc?.start.line ?? 0});`;
  switch (parent.type) {
    case "Program":
    case "BlockStatement":
    case "StaticBlock":
      return step + code;
    case "SwitchCase":
      return child === parent.test ? code : step + code;
    case "BinaryExpression":
    case "AssignmentExpression":
    case "UnaryExpression":
      return asOperand(parent, child, code);
    case "Property":
      return parent.computed && child === parent.key ? asSeen(child, code) : code;
    case "MemberExpression":
      return parent.computed && child === parent.property ? asSeen(child, code) : code;
    case "ForInStatement":
      if (child === parent.right) return ` ${HOOKS}.spread((${code}))`;
      return child === parent.body ? `{${step}${code}}` : code;
    case "ForStatement":
    case "ForOfStatement":
    case "WhileStatement":
    case "DoWhileStatement":
      return child === parent.body ? `{${step}${code}}` : code;
    case "FunctionDeclaration":
    case "FunctionExpression":
    case "ArrowFunctionExpression":
      if (child !== parent.body) return code;
      return `{${HOOKS}.enter();try${parent.expression ? `{return ${code}}` : code}finally{${HOOKS}.leave()}}`;
    case "TryStatement":
      return child === parent.block ? `{try${code}catch(e){throw ${HOOKS}.caught(e)}}` : code;
    case "SpreadElement":
      return `${HOOKS}.spread(${code})`;
    default:
      return code;
  }
}
