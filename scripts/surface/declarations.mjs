// Flattens an API Extractor report into items, so that a compatible change only adds items and a breaking one removes
// some.
import ts from "typescript";

/** @typedef {ReadonlyMap<string, ts.Statement>} Scope the report's interfaces, classes and type aliases by name */

const textOf = (/** @type {ts.Node} */ node) => node.getText().replace(/\s+/g, " ");

/** Interfaces that users implement or fill in: a new required member breaks their code. */
const USER_SUPPLIED =
  /^(\w*(Options|Storage|StateMachine|Observer)|RaftConfig|Task|GroupLog|Clock|Scheduler|Rng|Disk|Net|Logger)$/;

/**
 * Lists what a program written against the report `before` may use, and `after` no longer allows.
 *
 * @param {string} before
 * @param {string} after
 */
export function declarationBreaks(before, after) {
  const [old, current] = [declaredItems(before), declaredItems(after)];
  // A renamed declaration that is still exported as `New as Old` is compared under its new name.
  const newNames = new Map([...after.matchAll(/^ +(\w+) as (\w+),?$/gm)].map(([, name, alias]) => [alias, name]));
  const isKept = (/** @type {string} */ item) =>
    current.has(item) || current.has(item.replace(/(?<!\.|exports )\b\w+/g, (name) => newNames.get(name) ?? name));
  const isNewlyRequired = (/** @type {string} */ item) => {
    const owner = /^(\w+)\.\w+$/.exec(item)?.[1] ?? "";
    return (
      USER_SUPPLIED.test(owner) &&
      new RegExp(`interface ${owner}(_\\d)?\\b`).test(before) &&
      !old.has(item) &&
      !current.has(`${item} is optional`)
    );
  };
  return [
    ...[...old].filter((item) => !isKept(item)).map((item) => `removed: ${item}`),
    ...[...current].filter(isNewlyRequired).map((item) => `newly required: ${item}`),
  ];
}

/**
 * Lists exports, members (inherited ones too), optional members, alternatives of unions, parameter types and accepted
 * argument counts.
 *
 * @param {string} report
 */
function declaredItems(report) {
  const code = /```ts\n(.*)```/s.exec(report)?.[1] ?? "";
  const { statements } = ts.createSourceFile("report.d.ts", code, ts.ScriptTarget.Latest, true);
  const types = statements.filter((node) => hasMembers(node) || ts.isTypeAliasDeclaration(node));
  const scope = new Map(types.map((node) => [node.name?.text ?? "", node]));
  const items = statements
    .flatMap(
      (node) =>
        /** @type {readonly ts.Node[]} */ (ts.isVariableStatement(node) ? node.declarationList.declarations : [node]),
    )
    .flatMap((node) => {
      const name = /** @type {{ name?: ts.Node }} */ (node).name?.getText();
      if (name === undefined) return [];
      return ts.isModuleDeclaration(node)
        ? exportsOf(node).map((one) => `${name} exports ${one}`)
        : itemsOf(name, node, scope);
    });
  // API Extractor appends _2 to a name that collides with another.
  return new Set(items.map((item) => item.replace(/(?<=[a-z])_\d\b/g, "")));
}

/** @type {(node: ts.Node) => string[]} */
const exportsOf = (node) => (ts.isExportSpecifier(node) ? [node.name.text] : node.getChildren().flatMap(exportsOf));

/** @type {(node: ts.Node | undefined) => ts.ExpressionWithTypeArguments[]} */
const basesOf = (node) => (node && hasMembers(node) ? (node.heritageClauses ?? []).flatMap(({ types }) => types) : []);

/** @param {ts.Node} node */
function hasMembers(node) {
  return ts.isInterfaceDeclaration(node) || ts.isClassDeclaration(node);
}

/**
 * @param {string} path
 * @param {ts.Node | undefined} node
 * @param {Scope} scope
 * @returns {string[]}
 */
function itemsOf(path, node, scope) {
  if (node === undefined) return [];
  if (ts.isUnionTypeNode(node) || ts.isIntersectionTypeNode(node))
    return node.types.flatMap((type) => itemsOf(path, type, scope));
  if (ts.isArrayTypeNode(node)) return itemsOf(`${path}[]`, node.elementType, scope);
  if (ts.isTypeReferenceNode(node) && node.typeArguments)
    return node.typeArguments.flatMap((type) => itemsOf(`${path}<${textOf(node.typeName)}>`, type, scope));
  if (ts.isTypeLiteralNode(node)) return node.members.flatMap((member) => memberItems(path, member, scope));
  if (hasMembers(node)) {
    return [
      ...basesOf(node).flatMap((base) => itemsOf(path, scope.get(textOf(base.expression)) ?? base, scope)),
      ...[...node.members].flatMap((member) => memberItems(path, member, scope)),
    ];
  }
  if (ts.isFunctionLike(node) && !ts.isAccessor(node)) return signatureItems(path, node, scope);
  if ("type" in node) return itemsOf(path, /** @type {ts.Node | undefined} */ (node.type), scope);
  // The prose in constant tables such as ERROR_CODES may change.
  const text = textOf(node).replace(/^".* .*"$/, "string");
  // A type may be replaced by one that extends it.
  return [`${path}: ${text}`, ...basesOf(scope.get(text)).flatMap((base) => itemsOf(path, base, scope))];
}

/**
 * @param {string} owner
 * @param {ts.TypeElement | ts.ClassElement} member
 * @param {Scope} scope
 */
function memberItems(owner, member, scope) {
  const path = member.name === undefined ? owner : `${owner}.${textOf(member.name)}`;
  const isOptional = "questionToken" in member && member.questionToken !== undefined;
  return [path, ...(isOptional ? [`${path} is optional`] : []), ...itemsOf(path, member, scope)];
}

/**
 * @param {string} path
 * @param {ts.SignatureDeclaration} signature
 * @param {Scope} scope
 */
function signatureItems(path, { parameters, type }, scope) {
  const omissible = parameters.flatMap((one, at) => (one.questionToken || one.dotDotDotToken ? [at] : []));
  return [
    ...[...omissible, parameters.length].map((count) => `${path} takes ${count} arguments`),
    ...parameters.flatMap((one, at) => itemsOf(`${path}(argument ${at + 1})`, one.type, scope)),
    ...itemsOf(`${path}()`, type, scope),
  ];
}
