/** rhea, the installed command: a cluster of local processes, with its data under the current directory. */
import { fileURLToPath } from "node:url";
import { runMain } from "@rhea/common/env-node";
import { runLocalCli } from "../local-cli/index.js";
import { INSTALLED_COMMANDS, programsIn } from "../platforms/process/index.js";

/** Relative to the built file in operator/dist/bin. It is computed here because bundling moves other modules. */
const ROOT = fileURLToPath(new URL("../../../", import.meta.url));

runMain("rhea", (context) =>
  runLocalCli(context, {
    commands: INSTALLED_COMMANDS,
    root: ROOT,
    programs: programsIn(ROOT),
    defaultDataDir: ".rhea",
  }),
);
