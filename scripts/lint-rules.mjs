// The lint rules that oxlint lacks, as a plugin. oxlint.config.mjs says where they apply.
import { commentWidth } from "./comment-width.mjs";

/** @typedef {Parameters<import("oxlint/plugins-dev").RuleTester["run"]>[1]} Rule */

/** @type {Rule} Refuses the nodes that match a selector. Each option is a `{ selector, message }`. */
const restrictedSyntax = {
  meta: { schema: { type: "array", items: { type: "object", required: ["selector", "message"] } } },
  create(context) {
    const refused = /** @type {{ selector: string, message: string }[]} */ (context.options);
    return Object.fromEntries(
      refused.map(({ selector, message }) => [
        selector,
        (/** @type {{ range: [number, number] }} */ node) => context.report({ node, message }),
      ]),
    );
  },
};

/**
 * @type {Rule} Limits functions, except lists of tests: callbacks of `describe`, and suites such as `describeRaftLog`.
 */
const functionLength = {
  meta: { schema: [{ type: "integer" }] },
  create: (context) => ({
    ":function"(node) {
      const callee = node.parent?.type === "CallExpression" ? node.parent.callee : undefined;
      if (callee?.type === "Identifier" && callee.name === "describe") return;
      const name = node.type === "FunctionDeclaration" ? node.id?.name : undefined;
      if (context.filename.endsWith("-suite.ts") && name?.startsWith("describe")) return;
      const lines = node.loc.end.line - node.loc.start.line + 1;
      const max = Number(context.options[0]);
      if (lines > max) context.report({ node, message: `This function has ${lines} lines, and ${max} are allowed.` });
    },
  }),
};

/** @type {Rule} Refuses a number below the option where it is compared with, or stands for, a feature level. */
const noOldLevel = {
  meta: { schema: [{ type: "integer" }] },
  create: (context) => ({
    Literal(node) {
      if (typeof node.value !== "number" || node.value < 1 || node.value >= Number(context.options[0])) return;
      const { left, right, key, id, operator = "=" } = /** @type {any} */ (node.parent);
      const other = key ?? id ?? (left === node ? right : left);
      if (!other || ["+", "-"].includes(operator)) return;
      if (/([fF]eatureLevel|_LEVEL|level\.level)$/.test(context.sourceCode.getText(other)))
        context.report({ node, message: "Only proto/src/legacy may name a feature level below MIN_LEVEL." });
    },
  }),
};

/** @type {Rule} Under Jest, the errors of Node's modules are no instances of the global classes. */
const noInstanceofError = {
  create: (context) => ({
    "BinaryExpression[operator='instanceof'][right.name=/^(Range)?Error$/]"(node) {
      context.report({ node, message: "Use isError or isRangeError of @rhea/common, which work under Jest too." });
    },
  }),
};

/** @type {Rule} Also in scripts, which no-floating-promises does not cover. */
const awaitProperty = {
  create: (context) => ({
    ":not(AwaitExpression) > CallExpression[callee.object.name='fc'][callee.property.name='assert']"(node) {
      context.report({ node, message: "Await fc.assert, or the test passes whatever happens." });
    },
  }),
};

const TEXT_SEARCHES = ["includes", "startsWith", "endsWith", "indexOf", "match", "matchAll", "search", "split"];

/** @type {Rule} Refuses a search in, or a comparison of, the text of an error: rewording it would change behaviour. */
const noMessageMatching = {
  create(context) {
    const textOf = (/** @type {any} */ node) => (node === undefined ? "" : context.sourceCode.getText(node));
    const isMessage = (/** @type {any} */ node) =>
      /(^|\.)(message|details|cancelReason)$|^(messageOf\(.*|String\((error|cause|thrown))\)$/.test(textOf(node));
    // A literal that is not empty, a constant, or a constant's message.
    const isFixed = (/** @type {any} */ node) => /^("[^"]|`|[A-Z_]{2,}\b)/.test(textOf(node));
    const message =
      "Tell errors apart by their code or a typed detail. Only an adapter may match an outside program's text.";
    return {
      "CallExpression[callee.type='MemberExpression']"(/** @type {any} */ node) {
        const { object, property } = node.callee;
        const isSearch = TEXT_SEARCHES.includes(property.name) && isMessage(object);
        if (isSearch || (["test", "exec"].includes(property.name) && isMessage(node.arguments[0])))
          context.report({ node, message });
      },
      "BinaryExpression[operator=/^[=!]==$/]"(/** @type {any} */ node) {
        if (isMessage(node.left) && isFixed(node.right)) context.report({ node, message });
      },
    };
  },
};

export default {
  meta: { name: "rhea" },
  rules: {
    "await-property": awaitProperty,
    "comment-width": commentWidth,
    "no-instanceof-error": noInstanceofError,
    "no-message-matching": noMessageMatching,
    "no-old-level": noOldLevel,
    "no-restricted-syntax": restrictedSyntax,
    "max-lines-per-function": functionLength,
  },
};
