/**
 * rhea-local, what `npm start` runs: `rhea` with the data directory and the example cluster of this checkout as
 * defaults.
 */
import { fileURLToPath } from "node:url";
import { runMain } from "@rhea/common/env-node";
import { runLocalCli } from "../local-cli/index.js";
import { CHECKOUT_COMMANDS, programsIn } from "../platforms/process/index.js";

/** Relative to the built file in operator/dist/bin. It is computed here because bundling moves other modules. */
const ROOT = fileURLToPath(new URL("../../../", import.meta.url));

runMain("rhea-local", (context) =>
  runLocalCli(context, {
    commands: CHECKOUT_COMMANDS,
    root: ROOT,
    programs: programsIn(ROOT),
    defaultDataDir: `${ROOT}.rhea`,
    defaultFile: `${ROOT}examples/rheacluster.yaml`,
  }),
);
