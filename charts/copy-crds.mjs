// Copies the CRDs into the chart, which must carry all it installs: `node charts/copy-crds.mjs [FOLDER]`. Aliases are
// written out, because not every tool that reads a chart knows them.
import { mkdirSync, readFileSync, readdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { parseDocument, visit } from "yaml";

const here = dirname(fileURLToPath(import.meta.url));
const source = join(here, "..", "crds");
const target = process.argv[2] ?? join(here, "rhea", "files", "crds");

mkdirSync(target, { recursive: true });
for (const name of readdirSync(source).filter((file) => file.endsWith(".yaml"))) {
  const crd = parseDocument(readFileSync(join(source, name), "utf8"));
  visit(crd, { Alias: (_, alias) => alias.resolve(crd) });
  visit(crd, { Value: (_, node) => void delete node.anchor });
  writeFileSync(join(target, name), crd.toString({ lineWidth: 0, flowCollectionPadding: false }));
}
