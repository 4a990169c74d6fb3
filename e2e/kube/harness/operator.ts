/** The operator on the cluster: installed once, killed at will. */
import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { deleteObject, listObjects } from "./api.js";
import { CommandError, mustRun, runProgram } from "./command.js";
import { image } from "./images.js";
import type { Pod } from "./kinds.js";
import { hasNodeControl, killContainer, needsNodes } from "./nodes.js";
import { sleep, until } from "./wait.js";

/** Where the operator runs. */
export const OPERATOR_NAMESPACE = "rhea-system";
/** Its pods. */
export const OPERATOR_LABELS = "app.kubernetes.io/name=rhea-operator";

const RELEASE = "rhea";
const INSTALL_MS = 150_000;
const CHART = fileURLToPath(new URL("../../../charts/rhea", import.meta.url));

/**
 * Installs the operator of the image under test with the chart, or brings it back to that state. Resolves when it is
 * available.
 */
export async function installOperator(
  values: Readonly<Record<string, string>> = {},
  { chart = CHART, image: wanted = image(), reusesValues = false, valuesFile = "" } = {},
): Promise<void> {
  if (!existsSync(CHART)) throw new Error(`${CHART} does not exist: this version cannot be installed on Kubernetes`);
  const [, repository = "", tag = ""] = /^(.+):([^:/]+)$/.exec(wanted) ?? [];
  const settings = Object.entries({ "image.repository": repository, "image.tag": tag, ...values });
  const command = [
    ...["upgrade", "--install", RELEASE, chart, "--namespace", OPERATOR_NAMESPACE, "--create-namespace"],
    ...["--wait", "--timeout", "120s", ...(reusesValues ? ["--reuse-values"] : [])],
    ...(valuesFile === "" ? [] : ["--values", valuesFile]),
    ...settings.flatMap(([key, value]) => ["--set-string", `${key}=${value}`]),
  ];
  const started = performance.now();
  for (;;) {
    const ended = await runProgram("helm", command, { timeoutMs: 150_000 });
    if (ended.code === 0) break;
    // A spec beside this one is at it.
    const isBusy = /another operation|already exists/.test(ended.err);
    if (!isBusy || performance.now() - started > INSTALL_MS) throw new CommandError("helm upgrade --install", ended);
    await sleep(1_000);
  }
  const isReplaced = async () => (await operatorPods()).every(({ spec }) => spec.containers[0]?.image === wanted);
  await until("no operator of another image is left", isReplaced, 60_000);
}

export function operatorPods(): Promise<Pod[]> {
  return listObjects<Pod>("Pod", OPERATOR_NAMESPACE, OPERATOR_LABELS);
}

/** Runs so many operators, of which one leads. Resolves when all are available. */
async function scaleOperator(replicas: number): Promise<void> {
  const target = ["--namespace", OPERATOR_NAMESPACE, "deployment", "--selector", OPERATOR_LABELS];
  await mustRun("kubectl", ["scale", ...target, `--replicas=${replicas}`]);
  await mustRun("kubectl", ["rollout", "status", ...target, "--timeout=60s"], { timeoutMs: 70_000 });
}

/** For a spec that stops nodes, of which one may be the operator's. Call this in `describe`, after `useLane`. */
export function useSecondOperator(): void {
  before(async function () {
    needsNodes(this);
    await scaleOperator(2);
  });
  after(async function () {
    this.timeout(60_000);
    if (hasNodeControl) await scaleOperator(1);
  });
}

/** Takes the operator's pods away without a grace period. Resolves at once. */
export async function killOperator(): Promise<void> {
  for (const { metadata } of await operatorPods()) await deleteObject("Pod", OPERATOR_NAMESPACE, metadata.name, 0);
}

/**
 * As {@link killOperator}, with SIGKILL where the nodes can be reached. Also deletes the Lease, so that the successor
 * need not wait for it.
 */
export async function crashOperator(): Promise<void> {
  if (hasNodeControl) for (const pod of await operatorPods()) await killContainer(pod, "SIGKILL");
  await killOperator();
  await deleteObject("Lease", OPERATOR_NAMESPACE, "rhea-operator");
}

/** Resolves when an operator pod is ready. */
export async function operatorReady(timeoutMs = 60_000): Promise<void> {
  const isReady = ({ metadata, status }: Pod) =>
    metadata.deletionTimestamp === undefined &&
    status?.conditions?.some(({ type, status: is }) => type === "Ready" && is === "True");
  await until("the operator is ready", async () => (await operatorPods()).some(isReady), timeoutMs);
}

/** Kills the operator again and again. */
export function startOperatorKiller({ everyMs }: { readonly everyMs: number }): {
  /** Ends it, waits until the operator is ready and returns how often it was killed. */
  stop(): Promise<number>;
} {
  let kills = 0;
  let problem: unknown;
  const timer = setInterval(() => {
    kills++;
    killOperator().catch((error: unknown) => (problem ??= error));
  }, everyMs);
  return {
    async stop() {
      clearInterval(timer);
      await operatorReady();
      if (problem !== undefined) throw new Error("the operator could not be killed", { cause: problem });
      return kills;
    },
  };
}
