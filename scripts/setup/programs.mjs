// Makes one file of each program that has to start fast: `node scripts/setup/programs.mjs ROOT`, part of the build. A store loads some 700
// modules, which is two thirds of the processor time of its start; when all stores of a site start together, everybody waits for that.
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { build } from "esbuild";

/** The programs' sources; each takes the place of what the compiler made of it in `dist`. */
const PROGRAMS = ["store/src/bin/rhea-store.ts", "pd/src/bin/rhea-pd.ts"];

/** Packages that are loaded when first needed are named like this in the sources. In one file a plain `require` does the same. */
const LATE_REQUIRE = "createRequire(import.meta.url)(";

const root = process.argv[2] ?? ".";
await Promise.all(
  PROGRAMS.filter((source) => existsSync(join(root, source))).map((source) =>
    build({
      absWorkingDir: root,
      entryPoints: [source],
      outfile: source.replace("/src/", "/dist/").replace(/\.ts$/, ".js"),
      bundle: true,
      platform: "node",
      target: "node20",
      format: "esm",
      conditions: ["rhea-source"],
      external: ["classic-level"], // has native code
      logLevel: "warning",
      banner: {
        js: 'import { createRequire as $createRequire } from "node:module";\nconst require = $createRequire(import.meta.url);',
      },
      plugins: [
        {
          name: "late-require",
          setup: ({ onLoad }) =>
            onLoad({ filter: /\/src\/.*\.ts$/ }, ({ path }) => ({
              contents: readFileSync(path, "utf8").replaceAll(LATE_REQUIRE, "require("),
              loader: "ts",
            })),
        },
      ],
    }),
  ),
);
