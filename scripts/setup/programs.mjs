// Makes one file of each program that has to start fast: `node scripts/setup/programs.mjs ROOT`, part of the build. A store loads some 700
// modules, which is two thirds of the processor time of its start; when all stores of a site start together, everybody waits for that.
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { build } from "esbuild";

/** The programs' sources; each takes the place of what the compiler made of it in `dist`. */
const PROGRAMS = ["store/src/bin/rhea-store.ts", "pd/src/bin/rhea-pd.ts"];

/** Packages that are loaded when first needed are named like this in the sources. In one file a plain `require` does the same. */
const LATE_REQUIRE = "createRequire(import.meta.url)(";

/**
 * V8 keeps a program's text, with two bytes for every character if one needs them. esbuild leaves some in comments and patterns.
 * @param {string} text
 */
const inAscii = (text) =>
  text.replace(/[\u0080-\uffff]/g, (one) => `\\u${one.charCodeAt(0).toString(16).padStart(4, "0")}`);

const root = process.argv[2] ?? ".";
await Promise.all(
  PROGRAMS.filter((source) => existsSync(join(root, source))).map(async (source) => {
    const outfile = source.replace("/src/", "/dist/").replace(/\.ts$/, ".js");
    await build({
      absWorkingDir: root,
      entryPoints: [source],
      outfile,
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
    });
    writeFileSync(join(root, outfile), inAscii(readFileSync(join(root, outfile), "utf8")));
  }),
);
