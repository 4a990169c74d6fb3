// Compiles the tests of a run in one pass. Under tsx, each test process would transform about a thousand modules by
// itself, into CommonJS that also runs slower.
import { existsSync, readFileSync } from "node:fs";
import { SourceMap, createRequire } from "node:module";
import { join, relative, sep } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { build, transform } from "esbuild";
import { ROOT } from "../setup.mjs";

/**
 * Keeps `import.meta.url` pointing at the source file, where tests find their fixtures.
 *
 * @type {import("esbuild").Plugin}
 */
const sourceUrls = {
  name: "source-urls",
  setup: ({ onLoad }) =>
    onLoad({ filter: /\.(?:ts|mjs)$/ }, async ({ path }) => {
      const source = readFileSync(path, "utf8");
      if (!source.includes("import.meta.url")) return undefined;
      const define = { "import.meta.url": JSON.stringify(pathToFileURL(path).href) };
      const { code } = await transform(source, { loader: "ts", define, sourcemap: "inline", sourcefile: path });
      return { contents: code };
    }),
};

/**
 * Leaves installed packages to Node.
 *
 * @type {import("esbuild").Plugin}
 */
const externals = {
  name: "externals",
  setup({ onResolve }) {
    // These `require` installed packages, which an ES module cannot.
    onResolve({ filter: /\/lazy\/\w+\.cjs$/ }, ({ path, resolveDir }) => ({
      path: pathToFileURL(join(resolveDir, path)).href,
      external: true,
    }));
    onResolve({ filter: /^[@\w]/ }, ({ path, importer }) => {
      if (path.startsWith("@rhea/")) return undefined;
      // Node would not find a version that only one workspace has.
      const [workspace = ""] = relative(ROOT, importer).split(sep);
      const isNested = existsSync(join(ROOT, workspace, "node_modules", path));
      return { path: isNested ? pathToFileURL(createRequire(importer).resolve(path)).href : path, external: true };
    });
  },
};

/**
 * Resolves `group:N` to a module that imports the files of that group.
 *
 * @param {readonly (readonly string[])[]} groups
 * @returns {import("esbuild").Plugin}
 */
const entryModules = (groups) => ({
  name: "entry-modules",
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^group:/ }, ({ path }) => ({ path: path.replace("group:", ""), namespace: "group" }));
    onLoad({ filter: /./, namespace: "group" }, ({ path }) => ({
      contents: (groups[Number(path)] ?? []).map((file) => `import ${JSON.stringify(`./${file}`)};`).join("\n"),
      resolveDir: ROOT,
    }));
  },
});

/**
 * Bundles each group of test files into one module. Code that several groups import goes into shared chunks.
 *
 * @param {readonly (readonly string[])[]} groups paths from the root
 * @param {string} outdir a folder inside the clone, so that Node finds the installed packages
 * @returns {Promise<string[]>} the module of each group
 */
export async function compileTests(groups, outdir) {
  await build({
    absWorkingDir: ROOT,
    entryPoints: groups.map((_, index) => ({ in: `group:${index}`, out: String(index) })),
    outdir,
    outExtension: { ".js": ".mjs" },
    bundle: true,
    splitting: true,
    ignoreAnnotations: true, // `"sideEffects": false` in a package would drop its tests
    format: "esm",
    platform: "node",
    target: "node26",
    conditions: ["rhea-source"],
    sourcemap: true,
    sourcesContent: false,
    logLevel: "silent",
    plugins: [entryModules(groups), externals, sourceUrls],
  });
  return groups.map((_, index) => join(outdir, `${index}.mjs`));
}

/**
 * Replaces the positions in compiled tests, as in stack traces, by those in the sources. Node's --enable-source-maps
 * would load the maps of all modules into every test process.
 *
 * @param {string} output of a test process
 */
export function withSourcePositions(output) {
  /** @type {Map<string, SourceMap>} */
  const maps = new Map();
  return output.replace(/(file:\S+\.mjs):(\d+):(\d+)/g, (position, url, line, column) => {
    const file = new URL(`${url}.map`);
    if (!existsSync(file)) return position;
    const map = maps.getOrInsertComputed(url, () => new SourceMap(JSON.parse(readFileSync(file, "utf8"))));
    const origin = map.findOrigin(Number(line), Number(column));
    if (!("fileName" in origin)) return position;
    const source = relative(ROOT, fileURLToPath(new URL(origin.fileName, file)));
    return `${source}:${origin.lineNumber}:${origin.columnNumber}`;
  });
}
