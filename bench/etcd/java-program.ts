/** Builds and controls the load generator in java/. */
import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { output } from "../../e2e/harness/clients.js";
import { SMALL_JVM, hasJavaTools } from "../../e2e/harness/java.js";
import { inClone } from "../../e2e/harness/page.js";

/** A JVM counts as warm once its compilers were busy for less than this part of a round. */
const WARM_RATIO = 0.02;
const OFFLINE_MAVEN = [
  "mvn",
  "--batch-mode",
  "--offline",
  `-Dmaven.repo.local=${process.env["MAVEN_DOWNLOADS"] ?? ""}`,
];

export interface JavaRound {
  readonly perSec: number;
  /** Of the whole JVM. */
  readonly cpuUsPerStep: number;
  readonly compilingMs: number;
}

/** One JVM that runs all rounds of one client. */
export interface JavaProgram extends Disposable {
  /** Runs a job, such as `put:64`. */
  run(job: string, seconds: number): Promise<JavaRound>;
  /** Repeats the job until two rounds in a row are warm. Resolves with false if that takes longer than the limit. */
  warmUp(job: string, limitSeconds: number): Promise<boolean>;
}

/** Builds it with Rhea's client from this checkout, and gives the path of its jar. */
export async function buildJavaProgram(): Promise<string> {
  if (!hasJavaTools())
    throw new Error("the Java jobs need Maven's downloads: run .ci/install java, and source .ci/env");
  const goal = "--quiet -Ptools -pl :rhea-bench -am -Dmaven.test.skip package".split(" ");
  await output([...OFFLINE_MAVEN, ...goal], inClone("clients/java"), { MAVEN_OPTS: SMALL_JVM.join(" ") });
  return inClone("bench/etcd/java/target/program.jar");
}

export function startJavaProgram(jar: string, client: "etcd" | "rhea", endpoints: string): JavaProgram {
  const quiet = ["--enable-native-access=ALL-UNNAMED", "--sun-misc-unsafe-memory-access=allow"]; // for Netty
  const jvm = spawn("java", [...quiet, "-jar", jar, client, endpoints], { stdio: ["pipe", "pipe", "inherit"] });
  const lines = createInterface(jvm.stdout)[Symbol.asyncIterator]();
  const run = async (job: string, seconds: number): Promise<JavaRound> => {
    jvm.stdin.write(`${job.replace(":", " ")} ${seconds}\n`);
    const line = await lines.next();
    if (line.done === true) throw new Error(`the JVM of ${client}'s client has ended during ${job}`);
    return JSON.parse(line.value) as JavaRound;
  };
  return {
    run,
    async warmUp(job, limitSeconds) {
      let warmRounds = 0;
      for (let spent = 0; warmRounds < 2 && spent < limitSeconds; spent += 2)
        warmRounds = (await run(job, 2)).compilingMs < 2_000 * WARM_RATIO ? warmRounds + 1 : 0;
      return warmRounds === 2;
    },
    [Symbol.dispose]: () => void jvm.stdin.end(),
  };
}
