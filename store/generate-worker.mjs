// Bundles the scrubber's worker into a string, in src/env-node/scrub/gen or the folder given as the only argument.
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { buildSync } from "esbuild";

const scrub = fileURLToPath(new URL("src/env-node/scrub", import.meta.url));
const output = process.argv[2] ?? join(scrub, "gen");
const { outputFiles } = buildSync({
  absWorkingDir: scrub,
  entryPoints: ["worker.ts"],
  bundle: true,
  write: false,
  platform: "node",
  target: "node26",
  conditions: ["rhea-source"],
  minifyWhitespace: true,
});
mkdirSync(output, { recursive: true });
writeFileSync(
  join(output, "worker-source.ts"),
  `// Generated from ../worker.ts by \`npm run generate\`. Do not edit.\n` +
    `export const WORKER_SOURCE: string = ${JSON.stringify(outputFiles[0]?.text)};\n`,
);
