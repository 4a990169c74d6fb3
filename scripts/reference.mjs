// Writes the pages of docs/reference, or into the folder given as an argument. It imports TypeScript: run it through
// `npm run generate`.
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "./setup.mjs";
import { commandsPage } from "./reference/commands.mjs";
import { crdsPage } from "./reference/crds.mjs";
import { errorsPage } from "./reference/errors.mjs";
import { httpPage } from "./reference/http.mjs";
import { metricsPage } from "./reference/metrics.mjs";
import { settingsPage } from "./reference/settings.mjs";

const PAGES = {
  cli: commandsPage,
  crds: crdsPage,
  errors: errorsPage,
  http: httpPage,
  metrics: metricsPage,
  settings: settingsPage,
};

const folder = process.argv[2] ?? join(ROOT, "docs/reference");
mkdirSync(folder, { recursive: true });
for (const [name, render] of Object.entries(PAGES)) writeFileSync(join(folder, `${name}.md`), render());
