// `npm run docs`: writes the API reference of the libraries to dist/api, from their doc comments. It is one of the
// checks too: it fails on any warning, such as a link that leads nowhere or a type that users meet and cannot import.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT, setupOrExit } from "./setup.mjs";

const LIBRARIES = ["client", "embedded", "raft"];
const OUT = join(ROOT, "dist/api");

/** @type {Map<string, string>} Source file -> the name by which users import it. */
const doors = new Map(
  LIBRARIES.flatMap((folder) => {
    const { name, exports } = JSON.parse(readFileSync(join(ROOT, folder, "package.json"), "utf8"));
    return Object.entries(exports).map(([path, to]) => [join(ROOT, folder, to["rhea-source"]), name + path.slice(1)]);
  }),
);

await setupOrExit({ build: false });
// Not at the top: a fresh clone has it only now.
const { Application, Converter, ReflectionKind, TSConfigReader, makeRecursiveVisitor } = await import("typedoc");

const app = await Application.bootstrapWithPlugins(
  {
    name: "Rhea",
    entryPoints: [...doors.keys()],
    tsconfig: join(ROOT, "scripts/tsconfig.docs.json"),
    readme: "none",
    disableSources: true,
    excludeExternals: true,
    excludeInternal: true,
    skipErrorChecking: true,
    logLevel: "Warn",
  },
  [new TSConfigReader()],
);
app.converter.on(Converter.EVENT_CREATE_DECLARATION, (context, reflection) => {
  if (!reflection.kindOf(ReflectionKind.Module)) return;
  const file = context.getSymbolFromReflection(reflection)?.declarations?.[0]?.getSourceFile().fileName;
  reflection.name = doors.get(file ?? "") ?? reflection.name;
});
// A message's codec has the name of its type, but only the type is exported.
app.converter.on(Converter.EVENT_RESOLVE_BEGIN, ({ project }) => {
  for (const one of project.getReflectionsByKind(ReflectionKind.TypeAlias)) {
    const type = one.isDeclaration() ? one.type : undefined;
    if (type?.type === "reference" && type.name === "MessageCodec") project.removeReflection(one);
  }
});

/**
 * Our types that the reference names without a page for them. Typedoc itself looks only for those of the root package.
 *
 * @param {import("typedoc").ProjectReflection} project
 */
function missingTypes(project) {
  /** @type {Set<string>} */
  const names = new Set();
  const visitor = makeRecursiveVisitor({
    reference(type) {
      const isMissing = type.reflection === undefined && !type.refersToTypeParameter && !type.isIntentionallyBroken();
      if (isMissing && type.package?.startsWith("@rhea/")) names.add(`${type.name} of ${type.package}`);
    },
  });
  for (const one of Object.values(project.reflections))
    if (one.isDeclaration() || one.isSignature() || one.isParameter()) one.type?.visit(visitor);
  return names;
}

const project = await app.convert();
if (project !== undefined) {
  app.validate(project);
  for (const name of missingTypes(project))
    app.logger.warn(`the API names ${name}, but no library exports it: export it, or mark who names it @internal`);
  await app.generateDocs(project, OUT);
}
if (project === undefined || app.logger.hasErrors() || app.logger.hasWarnings()) process.exit(1);
console.log(join(OUT, "index.html"));
