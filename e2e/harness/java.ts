/** Builds the Java modules outside the clone, without a registry. Tests only. */
import { createHash } from "node:crypto";
import { cpSync, existsSync, globSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { output } from "./clients.js";
import { inClone } from "./page.js";

/** The libraries and plugins that the poms name, from `.ci/install java`. */
const DOWNLOADS = process.env["MAVEN_DOWNLOADS"] ?? "";
const SOURCES = ["clients/java", "e2e/clients/driver/java", "bench/etcd/java"];

/** For a JVM that runs for seconds, in which compiling and collecting in parallel cost more than they gain. */
export const SMALL_JVM = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xshare:auto", "-XX:-UsePerfData"];

export const hasJavaTools = (): boolean => existsSync(join(process.env["JAVA_TOOLS"] ?? "", ".installed"));

export interface JavaBuild {
  /** A copy of the Java sources, with the clone's layout. Each module has its jar and test classes in `target`. */
  readonly tree: string;
  /** Runs Maven offline, in a project that may depend on these jars. It resolves with the output. */
  maven(args: readonly string[], cwd: string, env?: NodeJS.ProcessEnv): Promise<string>;
}

const mavenWith = (repository: string, ...readOnly: string[]): string[] => [
  ...["mvn", "--batch-mode", "--offline", `-Dmaven.repo.local=${repository}`],
  `-Dmaven.repo.local.tail=${readOnly.join()}`,
];

function hashOfSources(): string {
  const patterns = SOURCES.flatMap((folder) => [`${folder}/**/*`, `${folder}/.mvn/*`]);
  const files = globSync(patterns, { cwd: inClone("."), exclude: ["**/target", "**/*.md"], withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name));
  const hash = createHash("sha256");
  for (const file of files.sort()) hash.update(`${file}\0`).update(readFileSync(file));
  return hash.digest("hex").slice(0, 12);
}

function copySources(tree: string): void {
  const copy = mkdtempSync(`${tree}-`);
  for (const folder of SOURCES)
    cpSync(inClone(folder), join(copy, folder), { recursive: true, filter: (path) => basename(path) !== "target" });
  try {
    renameSync(copy, tree);
  } catch (error) {
    rmSync(copy, { recursive: true });
    if (!existsSync(tree)) throw error; // otherwise another process was first
  }
}

/** Builds all modules but the benchmark once for each state of the sources, also if several processes ask at once. */
export async function buildJava(): Promise<JavaBuild> {
  // Outside the clone, where the checks would take the copy for sources.
  const builds = join(tmpdir(), `rhea-java-${process.getuid?.()}`);
  const tree = join(builds, hashOfSources());
  const repository = join(tree, "repository");
  mkdirSync(builds, { recursive: true, mode: 0o700 });
  if (!existsSync(tree)) copySources(tree);
  const install = [
    ...mavenWith(repository, DOWNLOADS),
    "-q",
    "-Ptools",
    "-pl",
    "!:rhea-bench",
    "-DskipTests",
    "install",
  ];
  const once = ["flock", "pom.xml", "sh", "-c", 'test -e .built || { "$@" && touch .built; }', "-"];
  await output([...once, ...install], join(tree, "clients/java"));
  return {
    tree,
    maven: (args, cwd, env) =>
      output([...mavenWith(join(cwd, "target/repository"), repository, DOWNLOADS), ...args], cwd, {
        MAVEN_OPTS: SMALL_JVM.join(" "),
        ...env,
      }),
  };
}
