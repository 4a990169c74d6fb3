/**
 * Runs one "judge", which is a conformance suite from etcd or Kubernetes. Serves the shell commands that the suite
 * calls, and counts its results.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, existsSync } from "node:fs";
import type { Socket } from "node:net";
import { homedir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { KeyspaceCluster } from "../harness/keyspace-cluster.js";
import { PROGRAMS } from "../harness/process.js";
import { listen } from "../harness/proxy.js";

type Judge = "kubernetes-storage" | "etcd-robustness" | "kube-apiserver";

/** Whether a skipped test counts as a failure, as it does in CI. */
export const areToolsRequired = process.env["RHEA_REQUIRE_TOOLS"] === "true";
/** Of all judges so far. */
export const total = { passed: 0, failed: 0 };
/** Ends the judges that run, and with them what they have started. */
export const interruption = new AbortController();

export function say(line: string): void {
  process.stdout.write(`${line}\n`);
}

function fail(what: string): void {
  total.failed++;
  say(`FAILED   ${what}`);
}

/** Where a judge leaves its logs, until its next run. */
export function reportOf(judge: Judge): string {
  return join(process.env["XDG_CACHE_HOME"] ?? join(homedir(), ".cache"), "rhea-judges", "report", judge);
}

/**
 * Starts a cluster and uses it. What is thrown counts as a failure, and so does a process that ends by itself. After a
 * failure its folder stays.
 */
export async function withCluster(
  { stores, spare = 0, canCut = false, firstProgram = PROGRAMS.store, storeFlags = [] }: Shape,
  use: (cluster: KeyspaceCluster) => Promise<void>,
): Promise<void> {
  const cluster = new KeyspaceCluster({ canCut });
  const failedBefore = total.failed;
  try {
    cluster.useStoreFlags(storeFlags);
    cluster.useStoreProgram(firstProgram);
    await cluster.open(stores, spare);
    cluster.useStoreProgram(PROGRAMS.store);
    await use(cluster);
  } catch (error) {
    fail(String(error));
  }
  cluster.crashed.forEach(fail);
  const hasFailed = total.failed > failedBefore;
  await cluster.close(hasFailed);
  if (hasFailed) say(`data, logs and reports stay in ${cluster.folder}`);
}

interface Shape {
  readonly stores: number;
  readonly spare?: number;
  readonly canCut?: boolean;
  readonly storeFlags?: readonly string[];
  /** What the first stores run until they restart. */
  readonly firstProgram?: string | undefined;
}

interface Hearing {
  readonly judge: Judge;
  readonly title: string;
  readonly args: readonly string[];
  readonly onLine?: (line: string) => void;
  /** Failures that do not count, because the caller runs those tests again. */
  readonly repeated?: RegExp | undefined;
}

/** Prints what the judge has said when it ends, because two may run at once. Gives the names of the tests to repeat. */
export async function hear(cluster: KeyspaceCluster, hearing: Hearing): Promise<string[]> {
  const { judge, title, args, onLine, repeated } = hearing;
  const beginMs = performance.now();
  const { signal } = interruption;
  const runner = fileURLToPath(new URL(`${judge}/run`, import.meta.url));
  const child = spawn(runner, args, { stdio: ["ignore", "pipe", "inherit"], signal });
  const lines: string[] = [];
  const again: string[] = [];
  createInterface(child.stdout).on("line", (line) => {
    const test = repeated?.test(line) === true ? /^FAILED +(\w+)/.exec(line)?.[1] : undefined;
    if (test !== undefined) again.push(test);
    lines.push(test === undefined ? line : line.replace("FAILED", "REPEAT"));
    onLine?.(line);
  });
  const [code] = (await once(child, "close")) as [number | null];
  const seconds = Math.round((performance.now() - beginMs) / 1000);
  say([`${judge}, ${title} (${seconds} s)`, ...lines].join("\n    "));
  const [, passed = 0, failed = 0] = (/^(\d+) passed, (\d+) failed$/.exec(lines.at(-1) ?? "") ?? []).map(Number);
  total.passed += passed;
  total.failed += failed - again.length;
  for (const line of lines)
    if (areToolsRequired && line.startsWith("skipped ")) fail(`${judge}: RHEA_REQUIRE_TOOLS is set, but it ${line}`);
  if (failed === 0 && (code !== 0 || passed === 0)) fail(`${judge} gave no verdict (exit code ${String(code)})`);
  if (code !== 0 && existsSync(reportOf(judge)))
    cpSync(reportOf(judge), join(cluster.folder, `${judge}-${total.failed}`), { recursive: true });
  return again;
}

/**
 * Gives `use` a shell command for a judge. It hands its argument to `answer` here and prints what that writes to the
 * socket: starting Node for each call would take longer than most tests. If `answer` rejects, the command fails.
 */
export async function withCommand(
  answer: (word: string, socket: Socket) => Promise<void>,
  use: (command: string) => Promise<unknown>,
): Promise<void> {
  const answers: Promise<void>[] = [];
  const listener = await listen((socket) => {
    const lines = createInterface(socket).on("error", () => undefined); // "close" follows
    lines.once("line", (word) => {
      const onError = (error: unknown) => {
        fail(String(error));
        socket.destroy();
      };
      answers.push(answer(word, socket).catch(onError));
    });
  });
  const script = fileURLToPath(new URL("ask.sh", import.meta.url));
  try {
    await use(`bash '${script.replaceAll("'", "'\\''")}' ${listener.address}`);
  } finally {
    listener.close();
    await Promise.all(answers);
  }
}
