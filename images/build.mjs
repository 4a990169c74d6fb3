// `npm run image`: the container image of Rhea without a Docker daemon: a pinned Node, the packages that the programs
// need, and our build. Equal input gives an equal digest. images/README.md says what is in it.
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { parseArgs } from "node:util";
import { ROOT, setupOrExit } from "../scripts/setup.mjs";
import { SetupError } from "../scripts/setup/setup-error.mjs";
import { appLayers } from "./app-layers.mjs";
import { writeArchive } from "./archive.mjs";
import { chooseNode } from "./choose-node.mjs";
import { CONFIG } from "./config.mjs";
import { nodeLayer } from "./node-layer.mjs";
import { PINNED_VERSION } from "./pinned-node.mjs";
import { builtRevision, git } from "./revision.mjs";
import { billOfMaterials } from "./sbom.mjs";
import { checkStart } from "./start-check.mjs";

const USAGE = `usage: npm run image -- [options]
  --name NAME       name of the image, with a registry if it is to be pushed to one (default: rhea)
  --tag TAG         its tag (default: the version in package.json)
  --out FILE        the archive to write (default: rhea.tar); FILE.cdx.json lists what is in it
  --format FORMAT   docker: for docker, containerd, kind, k3s, minikube, podman (default); oci: an OCI layout alone
  --node PATH       the Node executable to include (default: Node ${PINNED_VERSION}, which micromamba downloads; else the running one)
  --no-build        take the build as it is
  --rev COMMIT      the image of another commit of this repository, HEAD~1 for example
`;

/** @returns {never} */
function refuse(/** @type {string} */ message) {
  process.stderr.write(`image: ${message}\n`);
  process.exit(2);
}

function warn(/** @type {string} */ message) {
  process.stderr.write(`image: warning: ${message}\n`);
}

function options() {
  try {
    const { values } = parseArgs({
      options: {
        name: { type: "string", default: "rhea" },
        tag: { type: "string" },
        out: { type: "string", default: "rhea.tar" },
        format: { type: "string", default: "docker" },
        node: { type: "string" },
        rev: { type: "string" },
        "no-build": { type: "boolean", default: false },
        help: { type: "boolean", short: "h", default: false },
      },
    });
    return values;
  } catch (error) {
    return refuse(`${/** @type {Error} */ (error).message}\n${USAGE}`);
  }
}

/**
 * @param {string} root a built checkout
 * @param {ReturnType<typeof chooseNode>} node
 * @param {{ version: string, revision: string, created: string, name: string, out: string, format: "docker" | "oci" }} options
 */
async function buildImage(root, node, { version, revision, created, name, out, format }) {
  const started = performance.now();
  const { dependencies, programs, native, launchers } = await appLayers(root);
  const { description, license, repository } = JSON.parse(readFileSync(resolve(root, "package.json"), "utf8"));
  const label = "org.opencontainers.image";
  const config = {
    ...CONFIG,
    Labels: {
      [`${label}.title`]: "rhea",
      [`${label}.description`]: description,
      [`${label}.licenses`]: license,
      [`${label}.version`]: version,
      [`${label}.revision`]: revision,
      ...(repository === undefined ? {} : { [`${label}.source`]: repository.url ?? repository }),
    },
  };
  const layers = [
    { comment: `Node.js v${node.version} and its libraries`, entries: nodeLayer(node.path, native) },
    { comment: "production dependencies of package-lock.json", entries: dependencies },
    { comment: `rhea ${version}: ${launchers.map((each) => each.name).join(", ")}`, entries: programs },
  ];
  if (!checkStart(new Map(layers.flatMap(({ entries }) => [...entries])), launchers).isIsolated)
    warn(
      "the programs start, but were not isolated from this machine's files: for the full check, run as root or allow user namespaces",
    );
  const { digest, size, layers: written } = await writeArchive({ created, config, layers }, { out, name, format });
  const sbom = billOfMaterials({ name, digest, created, nodeVersion: node.version }, layers);
  writeFileSync(`${out}.cdx.json`, `${JSON.stringify(sbom, null, 2)}\n`);
  const megabytes = (/** @type {number} */ bytes) => `${(bytes / 1e6).toFixed(1)} MB`;
  for (const layer of written) console.log(`  ${megabytes(layer.size).padStart(9)}  ${layer.comment}`);
  const seconds = ((performance.now() - started) / 1000).toFixed(1);
  console.log(`${name}: ${megabytes(size)} in ${out}, digest ${digest}, ${seconds} s`);
}

const { name, tag, out, format, node, rev, help, "no-build": isBuilt } = options();
if (help) {
  console.log(USAGE.trimEnd());
  process.exit(0);
}
if (process.platform !== "linux")
  refuse("the image contains this machine's C library, so it needs Linux: run `docker build .` instead");
if (format !== "docker" && format !== "oci") refuse(`--format ${format}: docker or oci is needed`);
if (node === "") refuse("--node needs the path of a Node executable");
const commit = git(ROOT, ["rev-parse", "--verify", "--quiet", `${rev ?? "HEAD"}^{commit}`]);
if (rev !== undefined && commit === undefined) refuse(`--rev ${rev}: this repository has no such commit`);
const isDirty = rev === undefined && git(ROOT, ["status", "--porcelain"]) !== "";

/** @param {string} root */
const build = async (root) => {
  const { version } = JSON.parse(readFileSync(resolve(root, "package.json"), "utf8"));
  const reference = `${name}:${tag ?? version}`;
  if (!/^[a-z0-9][a-z0-9._/:-]*:[\w][\w.-]{0,127}$/.test(reference)) refuse(`${reference} is no name of an image`);
  const revision = commit === undefined ? "unknown" : `${commit}${isDirty ? "-dirty" : ""}`;
  const time = commit === undefined ? 0 : Number(git(ROOT, ["show", "--no-patch", "--format=%ct", commit])) * 1000;
  const created = new Date(time).toISOString();
  // Another commit gets the Node that its own image had.
  const script = resolve(root, "images/choose-node.mjs");
  /** @type {typeof chooseNode} */
  const choose = existsSync(script) ? (await import(pathToFileURL(script).href)).chooseNode : chooseNode;
  // npm runs scripts in the root, and passes the user's directory in INIT_CWD.
  const chosen = choose(node && resolve(process.env.INIT_CWD ?? ".", node), { warn });
  await buildImage(root, chosen, { version, revision, created, name: reference, out: resolve(out), format });
};
try {
  if (rev === undefined || commit === undefined) {
    await setupOrExit({ build: !isBuilt });
    await build(ROOT);
  } else {
    await setupOrExit({ build: false });
    await build(builtRevision(ROOT, commit));
  }
} catch (error) {
  process.stderr.write(
    error instanceof SetupError ? `${error.message}\n` : `image: ${/** @type {Error} */ (error).message}\n`,
  );
  process.exitCode = 1;
}
