// `node images/check-out.mjs COMMIT LINK`: builds another commit of this repository and links to it, for a test that
// upgrades from it.
import { symlinkSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { builtRevision } from "./revision.mjs";

const [commit, link, extra] = process.argv.slice(2);
if (commit === undefined || link === undefined || extra !== undefined) {
  process.stderr.write("usage: node images/check-out.mjs COMMIT LINK\n");
  process.exit(2);
}
symlinkSync(builtRevision(fileURLToPath(new URL("..", import.meta.url)), commit), link);
