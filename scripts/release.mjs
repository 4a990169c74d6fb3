// `npm run release -- FOLDER`: writes the packages, image, chart, plain manifest and checksums of one version. It
// publishes nothing.
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  readdirSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { NAME_A_NODE } from "../images/choose-node.mjs";
import { PINNED_VERSION, pinnedNode } from "../images/pinned-node.mjs";
import { commonVersion, declaredVersions } from "./release/versions.mjs";
import { ROOT, setupOrExit } from "./setup.mjs";

const USAGE = `usage: npm run release -- FOLDER [options]
  FOLDER                    a new or empty folder
  --image-repository NAME   the image's name without a tag, such as registry.example/team/rhea (default: rhea)
  --node PATH               the Node executable for the image (default: Node ${PINNED_VERSION}, which micromamba downloads)
  --expect-version VERSION  fail unless this is the version; a leading v is allowed, as in a Git tag`;
const PATH_COMPONENT = "[a-z0-9]+(?:(?:\\.|__?|-+)[a-z0-9]+)*";
const REPOSITORY = new RegExp(`^(?:[a-z0-9][a-z0-9.-]*:\\d+/)?${PATH_COMPONENT}(?:/${PATH_COMPONENT})*$`);

/** Validates the arguments and versions before anything is built. */
function readOptions() {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      "image-repository": { type: "string", default: "rhea" },
      "expect-version": { type: "string" },
      node: { type: "string" },
      help: { type: "boolean", short: "h" },
    },
  });
  if (values.help) {
    console.log(USAGE);
    process.exit(0);
  }
  const { "image-repository": repository, "expect-version": expected } = values;
  if (positionals.length !== 1 || !positionals[0]) throw new Error(`exactly one folder is needed\n${USAGE}`);
  if (!REPOSITORY.test(repository))
    throw new Error(`--image-repository ${repository}: a lowercase image name without a tag or digest is needed`);
  // npm runs scripts in the root, and passes the user's directory in INIT_CWD.
  const folder = resolve(process.env.INIT_CWD ?? ".", positionals[0]);
  if (existsSync(folder) && readdirSync(folder).length > 0)
    throw new Error(`${folder} is not empty: name a new or empty folder`);
  const versions = declaredVersions(ROOT);
  if (expected !== undefined) versions.push({ place: "--expect-version", version: expected.replace(/^v/, "") });
  return { folder, repository, version: commonVersion(versions), node: imageNode(values.node) };
}

/** Unlike `npm run image`, a release never falls back to the running Node. */
function imageNode(/** @type {string | undefined} */ named) {
  if (named !== undefined) return named && resolve(process.env.INIT_CWD ?? ".", named);
  const pinned = pinnedNode();
  if ("problem" in pinned) throw new Error(`${pinned.problem}\nTo release without it, ${NAME_A_NODE}`);
  return pinned.path;
}

/** Shows the script's standard output only if it fails. */
function runScript(/** @type {string} */ script, /** @type {string[]} */ ...args) {
  const { status, stdout } = spawnSync(process.execPath, [script, ...args], {
    cwd: ROOT,
    encoding: "utf8",
    stdio: ["ignore", "pipe", "inherit"],
  });
  if (status !== 0) throw new Error(`${script} failed\n${stdout}`.trimEnd());
}

/** Lists a folder's files in the format of `sha256sum`. */
function checksumsOf(/** @type {string} */ folder) {
  const sha256 = (/** @type {string} */ name) =>
    createHash("sha256")
      .update(readFileSync(join(folder, name)))
      .digest("hex");
  return readdirSync(folder)
    .sort()
    .map((name) => `${sha256(name)}  ${name}\n`)
    .join("");
}

/** @param {ReturnType<typeof readOptions>} options */
async function release({ folder, repository, version, node }) {
  await setupOrExit();
  const { chartArchive, plainManifest } = await import("./release/chart.mjs"); // needs installed dependencies
  runScript("charts/render-manifest.mjs", "--checksum");
  const { shippedBuild } = await import("../binding/install.mjs");
  const binaries = [];
  for (const arch of ["x64", "arm64"]) binaries.push(...(await shippedBuild(arch)).files);
  mkdirSync(folder, { recursive: true });
  // Staged elsewhere, so that a failed step leaves no partial release.
  const staging = mkdtempSync(join(tmpdir(), "rhea-release-"));
  try {
    const image = join(staging, `rhea-image-${version}.tar`);
    runScript("images/build.mjs", "--name", repository, "--node", node, "--out", image);
    // Only the packages of a release have compiled binaries.
    for (const [path, data] of binaries) {
      mkdirSync(dirname(join(ROOT, "binding", path)), { recursive: true });
      writeFileSync(join(ROOT, "binding", path), data);
    }
    runScript("scripts/packages.mjs", staging);
    // Helm's usual name, rhea-VERSION.tgz, is taken by the npm package.
    writeFileSync(join(staging, `rhea-chart-${version}.tgz`), await chartArchive(ROOT, repository));
    writeFileSync(join(staging, `rhea-operator-${version}.yaml`), plainManifest(ROOT, repository));
    writeFileSync(join(staging, "SHA256SUMS"), checksumsOf(staging));
    for (const name of readdirSync(staging)) {
      copyFileSync(join(staging, name), join(folder, name));
      console.log(join(folder, name));
    }
  } finally {
    for (const path of [staging, join(ROOT, "binding/prebuilds")]) rmSync(path, { recursive: true, force: true });
  }
}

try {
  await release(readOptions());
} catch (error) {
  console.error(`release: ${error instanceof Error ? error.message : String(error)}`);
  process.exitCode = 1;
}
