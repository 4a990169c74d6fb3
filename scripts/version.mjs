// npm's `version` script: after `npm version NEW` has changed package.json, copies that version to the other places.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { writeVersion } from "./release/versions.mjs";
import { ROOT } from "./setup.mjs";

const { version } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));
writeVersion(ROOT, version);
console.log(`next step: start CHANGELOG.md with a section "## ${version}", then commit`);
