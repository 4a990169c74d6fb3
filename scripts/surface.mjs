// Checks the public surface against api/, or with `--write` records its additions. See api/README.md.
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { ROOT } from "./setup.mjs";
import { commandItems } from "./surface/commands.mjs";
import { crdItems } from "./surface/crds.mjs";
import { errorItems } from "./surface/errors.mjs";
import { httpItems } from "./surface/http.mjs";
import { entryPoints, exportItems, libraryReport } from "./surface/libraries.mjs";
import { metricItems } from "./surface/metrics.mjs";
import { compareReports, declarationReport, listReport, protoReport } from "./surface/reports.mjs";
import { settingItems } from "./surface/settings.mjs";

const LIBRARIES = ["client", "embedded", "raft"].map((name) => join(ROOT, name));

// API Extractor reads .d.ts files, which the build does not write.
const tsc = join(ROOT, "node_modules/@typescript/native/bin/tsc");
if (spawnSync(process.execPath, [tsc, "-b", ...LIBRARIES], { stdio: "inherit" }).status !== 0) process.exit(1);

const entries = entryPoints(LIBRARIES);
const reports = {
  "libraries.api.md": declarationReport(libraryReport(ROOT, entries)),
  "exports.txt": listReport(await exportItems(entries)),
  "commands.txt": listReport(commandItems()),
  "settings.txt": listReport(settingItems()),
  "metrics.txt": listReport(metricItems()),
  "errors.txt": listReport(errorItems()),
  "http.txt": listReport(httpItems()),
  "crds.txt": listReport(crdItems()),
  "rhea.binpb": protoReport(join(ROOT, "proto/rhea")),
  "etcd.binpb": protoReport(join(ROOT, "proto/etcd")),
};
const problems = compareReports(join(ROOT, "api"), reports, { write: process.argv.includes("--write") });
if (problems.length > 0) {
  console.log(problems.join("\n"));
  process.exitCode = 1;
}
