// `npm run check:links -- [PATH...]`: reports broken links in the given files and folders, by default in the whole
// repository.
import { existsSync, statSync } from "node:fs";
import { join } from "node:path";
import { git } from "../images/revision.mjs";
import { brokenLinks } from "./broken-links.mjs";
import { ROOT } from "./setup.mjs";

/** Lists the files under a path that Git tracks or would add. Exits if there are none. */
function filesUnder(/** @type {string} */ path) {
  const listed = git(ROOT, ["ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", path]) ?? "";
  const files = listed
    .split("\0")
    .filter((file) => existsSync(join(ROOT, file)) && statSync(join(ROOT, file)).isFile());
  if (files.length > 0) return files;
  console.error(`links: git lists no files for ${path} in ${ROOT}\nusage: npm run check:links -- [PATH...]`);
  return process.exit(2);
}

const paths = process.argv.slice(2);
const problems = brokenLinks(ROOT, filesUnder("."), paths.length > 0 ? paths.flatMap(filesUnder) : undefined);
for (const problem of problems) console.log(problem);
process.exitCode = problems.length > 0 ? 1 : 0;
