// The rules every source file is held to. Three things here are more than taste:
//   - typed rules (a floating promise in consensus code is a lost error),
//   - the environment rule: clocks, timers, randomness, disks and sockets are injected, so that the simulator can own
//     them,
//   - one home per heavy dependency (winston in common, the Kubernetes client in operator/src/kube).
// Which package may import which is dependency-cruiser's part (.dependency-cruiser.cjs).
import { readFileSync } from "node:fs";
import { defineConfig } from "oxlint";

/** From the source, because the linter runs before any build. */
const MIN_LEVEL = Number(
  /MIN_LEVEL = (\d+)/.exec(readFileSync(new URL("proto/src/feature-level.ts", import.meta.url), "utf8"))?.[1],
);

const INJECTED =
  "is injected (see common/src/env.ts): use the environment you were given, real ones live in */src/env-node/";

/** Packages, or parts of them, in which nothing but `env-node` may touch the machine. */
const PURE = [
  ...["common", "testkit", "raft", "etcd", "store", "pd", "client", "backup", "embedded", "linearizability", "sim"].map(
    (name) => `${name}/src/**/*.ts`,
  ),
  "operator/src/plan/**/*.ts",
];
const EDGES = ["*/src/env-node/**"];
/** Mains and test runners may read files and print; clocks, timers and randomness are injected there too. */
const MAINS = ["*/src/bin/**", "raft/src/testing/conformance/**"];
/** Tests, and test suites that several tests run (`engine-suite.ts`). */
const TESTS = ["**/*.test.ts", "**/*-suite.ts"];

/** The files that may match the text of an outside program's errors. */
const ADAPTERS = [
  "backup/src/env-node/s3/{credentials,http}.ts", // the AWS SDK and OpenSSL
  "cli/src/keyspaces/etcd-client.ts",
  "etcd/src/status.ts",
  "resources/src/env-node/keyspace-store.ts", // etcd
  "operator/src/kube/kube-error.ts",
  "rpc/src/grpc/grpc-net.ts",
  "store/src/env-node/leveldb/{errors,damage}.ts", // also V8
];

const TIMERS = ["setTimeout", "setInterval", "setImmediate", "queueMicrotask"];
const RANDOM = [
  "randomBytes",
  "randomInt",
  "randomUUID",
  "randomFill",
  "randomFillSync",
  "getRandomValues",
  "webcrypto",
];
const withAndWithoutPrefix = (names) => names.flatMap((name) => [name, `node:${name}`]);
const DISK = withAndWithoutPrefix(["fs", "fs/promises"]);
const SOCKETS = withAndWithoutPrefix(["net", "tls", "dgram", "http", "https", "http2"]);
const CLOCKS = withAndWithoutPrefix(["timers", "timers/promises", "perf_hooks"]);
const PURE_REFUSES = [...DISK, ...SOCKETS, ...CLOCKS, "@grpc/grpc-js", "@rhea/rpc"];

const environmentGlobals = [
  ...TIMERS.map((name) => ({ name, message: `${name} ${INJECTED}` })),
  { name: "performance", message: `The clock ${INJECTED}` },
  { name: "crypto", message: `Randomness ${INJECTED}` },
  { name: "fetch", message: `The network ${INJECTED}` },
];
const environmentProperties = [
  { object: "Date", property: "now", message: `The clock ${INJECTED}` },
  { object: "Math", property: "random", message: `Randomness ${INJECTED}` },
  { object: "process", property: "hrtime", message: `The clock ${INJECTED}` },
  { object: "process", property: "nextTick", message: `The turn scheduler ${INJECTED}` },
  ...[...TIMERS, "performance", "crypto", "fetch"].map((property) => ({
    object: "globalThis",
    property,
    message: `${property} ${INJECTED}`,
  })),
];
const environmentSyntax = [
  { selector: "NewExpression[callee.name='Date'][arguments.length=0]", message: `The clock ${INJECTED}` },
  { selector: "CallExpression[callee.name='Date']", message: `The clock ${INJECTED}` },
];

/**
 * Syntax that TypeScript cannot simply erase, default exports (a name is given once, by its file), and spreads that
 * only save lines.
 */
const refusedSyntax = [
  { selector: "TSEnumDeclaration", message: "Use a union of string literals: only erasable TypeScript is allowed." },
  { selector: "TSModuleDeclaration[kind='namespace']", message: "Use a module: only erasable TypeScript is allowed." },
  { selector: "TSParameterProperty", message: "Declare and assign the field: only erasable TypeScript is allowed." },
  { selector: "Identifier[name='getPeerX509Certificate']", message: "It leaks the chain: use getPeerCertificate." },
  { selector: "ExportDefaultDeclaration", message: "Use a named export." },
  { selector: "ObjectExpression > SpreadElement > ObjectExpression", message: "Write its fields in the outer object." },
];

const packageHomes = [
  { name: "winston", message: "Log through the Logger of @rhea/common." },
  { name: "@kubernetes/client-node", message: "Only operator/src/kube talks to Kubernetes." },
];

/**
 * One `no-restricted-imports` setting. A later block of the same rule replaces an earlier one, so each is complete.
 *
 * @param {{ injected?: string[], random?: boolean, home?: string }} what `injected`: modules refused as part of the
 *   environment; `random`: refuse the random functions of node:crypto; `home`: the heavy dependency that may be
 *   imported here.
 */
const imports = ({ injected = [], random = false, home }) => ({
  "no-restricted-imports": [
    "error",
    {
      paths: [
        ...packageHomes.filter(({ name }) => name !== home),
        ...injected.map((name) => ({ name, message: `${name} ${INJECTED}`, allowTypeImports: true })),
        ...(injected.includes("@rhea/rpc")
          ? [{ name: "@rhea/client", importNames: ["connect"], message: `The network ${INJECTED}` }]
          : []),
        ...(random
          ? withAndWithoutPrefix(["crypto"]).map((name) => ({
              name,
              importNames: RANDOM,
              message: `Randomness ${INJECTED}`,
            }))
          : []),
      ],
    },
  ],
});

/**
 * The rules of typescript-eslint's `strictTypeChecked` that take no options here and are outside the category
 * `correctness`.
 */
const STRICT = [
  "no-deprecated",
  "no-dynamic-delete",
  "no-empty-object-type",
  "no-explicit-any",
  "no-extraneous-class",
  "no-generated-empty-object-type",
  "no-invalid-void-type",
  "no-misused-promises",
  "no-mixed-enums",
  "no-namespace",
  "no-non-null-asserted-nullish-coalescing",
  "no-non-null-assertion",
  "no-require-imports",
  "no-unnecessary-boolean-literal-compare",
  "no-unnecessary-template-expression",
  "no-unnecessary-type-arguments",
  "no-unnecessary-type-assertion",
  "no-unnecessary-type-constraint",
  "no-unnecessary-type-conversion",
  "no-unnecessary-type-parameters",
  "no-unsafe-argument",
  "no-unsafe-assignment",
  "no-unsafe-call",
  "no-unsafe-class-instance-assignment",
  "no-unsafe-enum-assignment",
  "no-unsafe-enum-comparison",
  "no-unsafe-function-type",
  "no-unsafe-member-access",
  "no-unsafe-return",
  "only-throw-error",
  "prefer-literal-enum-member",
  "prefer-promise-reject-errors",
  "prefer-reduce-type-parameter",
  "prefer-return-this-type",
  "related-getter-setter-pairs",
  "unified-signatures",
  "use-unknown-in-catch-callback-variable",
];

const errors = (names) => Object.fromEntries(names.map((name) => [name, "error"]));

export default defineConfig({
  ignorePatterns: ["**/dist/", "**/gen/", "coverage/", ".cache/", ".rhea/"],
  options: { typeAware: true, denyWarnings: true, reportUnusedDisableDirectives: "error" },
  plugins: ["typescript"],
  jsPlugins: ["./scripts/lint-rules.mjs"],
  categories: { correctness: "error" },
  rules: {
    ...errors([
      "eqeqeq",
      "no-array-constructor",
      "no-case-declarations",
      "no-empty",
      "no-fallthrough",
      "no-prototype-builtins",
      "no-regex-spaces",
      "no-unexpected-multiline",
      "no-useless-assignment",
      "no-useless-constructor",
      "no-var",
      "object-shorthand",
      "prefer-const",
      "prefer-rest-params",
      "prefer-spread",
      "preserve-caught-error",
    ]),
    "max-lines": ["error", { max: 600 }],
    "no-constant-condition": ["error", { checkLoops: "allExceptWhileTrue" }],
    "no-unused-vars": ["error", { argsIgnorePattern: "^_", varsIgnorePattern: "^_" }],
    "rhea/await-property": "error",
    "rhea/comment-width": ["error", 120],
    "rhea/max-lines-per-function": ["error", 70],
    "typescript/require-array-sort-compare": "off",
  },
  overrides: [
    {
      files: ["**/*.{js,mjs,cjs}"],
      env: { node: true },
      rules: {
        "no-redeclare": ["error", { builtinGlobals: false }],
        "no-undef": "error",
        // These need complete types, which scripts do not have.
        "typescript/no-base-to-string": "off",
        "typescript/no-floating-promises": "off",
        "typescript/no-meaningless-void-operator": "off",
        "typescript/restrict-template-expressions": "off",
        "typescript/unbound-method": "off",
      },
    },
    { files: ["**/*.test.mjs"], env: { mocha: true } },
    {
      files: ["**/*.{ts,tsx}"],
      rules: {
        ...errors(STRICT.map((name) => `typescript/${name}`)),
        "typescript/ban-ts-comment": ["error", { minimumDescriptionLength: 10 }],
        "typescript/restrict-plus-operands": [
          "error",
          {
            allowAny: false,
            allowBoolean: false,
            allowNullish: false,
            allowNumberAndString: false,
            allowRegExp: false,
          },
        ],
        "typescript/return-await": ["error", "error-handling-correctness-only"],
        ...imports({}),
        "rhea/no-restricted-syntax": ["error", ...refusedSyntax],
        "typescript/consistent-type-imports": "error",
        "typescript/no-import-type-side-effects": "error",
        "typescript/no-confusing-void-expression": ["error", { ignoreArrowShorthand: true }],
        "typescript/no-unnecessary-condition": ["error", { allowConstantLoopConditions: "only-allowed-literals" }],
        "typescript/restrict-template-expressions": ["error", { allowNumber: true }],
        "typescript/switch-exhaustiveness-check": ["error", { considerDefaultExhaustiveForUnions: true }],
      },
    },
    {
      // What applications load as a library.
      files: ["{common,rpc,proto,raft,etcd,store,client,embedded}/src/**/*.ts"],
      excludeFiles: [...TESTS, "**/testing/**", "common/src/thrown.ts", "store/src/procedures/realm.ts"],
      rules: { "rhea/no-instanceof-error": "error" },
    },
    {
      files: ["*/src/**/*.{ts,tsx}"],
      excludeFiles: [...TESTS, "**/testing/**", "proto/src/legacy/**"],
      rules: { "rhea/no-old-level": ["error", MIN_LEVEL] },
    },
    {
      files: ["*/src/**/*.{ts,tsx}"],
      excludeFiles: [...TESTS, "**/testing/**", "sim/**", "testkit/**", ...ADAPTERS],
      rules: { "rhea/no-message-matching": "error" },
    },
    { files: ["operator/src/kube/**/*.ts"], rules: imports({ home: "@kubernetes/client-node" }) },
    { files: ["common/src/env-node/**/*.ts"], rules: imports({ home: "winston" }) },
    {
      files: PURE,
      excludeFiles: EDGES,
      rules: {
        ...imports({ injected: PURE_REFUSES, random: true }),
        "no-console": "error",
        "no-restricted-globals": ["error", ...environmentGlobals],
        "no-restricted-properties": ["error", ...environmentProperties],
        "rhea/no-restricted-syntax": ["error", ...refusedSyntax, ...environmentSyntax],
      },
    },
    {
      files: ["common/src/**/*.ts"],
      excludeFiles: EDGES,
      rules: imports({ injected: PURE_REFUSES, random: true, home: "winston" }),
    },
    {
      // Tests of pure code may prepare files and open real streams, but they never wait and never look at a real clock.
      files: PURE.flatMap((glob) => ["*.test.ts", "*-suite.ts"].map((name) => glob.replace("*.ts", name))),
      excludeFiles: EDGES,
      rules: imports({ injected: CLOCKS, random: true }),
    },
    {
      files: MAINS,
      rules: { ...imports({ injected: [...SOCKETS, ...CLOCKS, "@grpc/grpc-js"], random: true }), "no-console": "off" },
    },
    {
      files: TESTS,
      rules: {
        "typescript/no-non-null-assertion": "off",
        "no-eval": "off",
        "no-console": "off",
      },
    },
  ],
});
