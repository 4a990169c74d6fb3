// For the Dockerfile: `node images/write-layers.mjs FOLDER` writes what `npm run image` adds to Node, as a folder for
// each layer. TARGETARCH, which the builder sets, selects the native modules.
import { join } from "node:path";
import { ROOT } from "../scripts/setup.mjs";
import { appLayers } from "./app-layers.mjs";
import { ARCHITECTURES } from "./archive.mjs";
import { VOLUMES } from "./node-layer.mjs";
import { unpack } from "./unpack.mjs";

const [folder] = process.argv.slice(2);
const target = process.env.TARGETARCH || (ARCHITECTURES.get(process.arch) ?? process.arch);
const [architecture] = [...ARCHITECTURES].find(([, name]) => name === target) ?? [];
if (folder === undefined || architecture === undefined) {
  const problem = `cannot build for ${target}: choose --platform linux/amd64 or linux/arm64`;
  console.error(folder === undefined ? "usage: node images/write-layers.mjs FOLDER" : problem);
  process.exit(2);
}
const { dependencies, programs } = await appLayers(ROOT, architecture).catch((/** @type {Error} */ error) => {
  console.error(error.message);
  process.exit(1);
});
for (const [name, entries] of Object.entries({ volumes: VOLUMES, dependencies, programs }))
  unpack(entries, join(folder, name));
