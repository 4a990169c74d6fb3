// Decides which test processes run at the same time.
//
// A cluster's members are given free ports before they start, and keep them while they are down, so two clusters on one
// loopback interface can pick the same port. End-to-end files therefore run in parallel only in network namespaces of
// their own.
import { spawnSync } from "node:child_process";
import { availableParallelism } from "node:os";

/** @typedef {import("./suites.mjs").Job} Job */

/** Extra CAs are useless without a network, and every Node process would parse them at its start. */
const IN_NAMESPACE = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec env -u NODE_EXTRA_CA_CERTS "$@"', "-"];

/** These install packages, so they need the machine's network. */
const NEEDS_REGISTRY = [
  "e2e/embedded-pd-load.test.ts",
  "e2e/install.test.ts",
  "e2e/large-data.test.ts",
  "e2e/packages.test.ts",
  "e2e/release.test.ts",
  "e2e/releases.test.ts",
  "e2e/standby.test.ts",
  "e2e/toolchains/toolchains.test.ts",
  "e2e/upgrade.test.ts",
];
/** These assert response times, so nothing runs beside them. */
const EXCLUSIVE = ["e2e/abuse/limits.test.ts"];

const isEndToEnd = (/** @type {Job} */ { name }) => name.startsWith("e2e");

/** Whether this user can create network namespaces: on Linux, as root, with iproute2. */
export function canIsolate() {
  const [program = "", ...args] = IN_NAMESPACE;
  return spawnSync(program, [...args, "true"]).status === 0;
}

/**
 * How many processes run at once by default. End-to-end tests spend part of their time waiting for timeouts.
 *
 * @param {string} suite
 */
export function defaultConcurrency(suite) {
  return Math.min(availableParallelism(), 8) + (suite === "e2e" ? 1 : 0);
}

/**
 * Runs all jobs.
 *
 * @param {readonly Job[]} jobs
 * @param {{ concurrency: number, hasNamespaces: boolean }} options
 * @param {(job: Job, prefix: readonly string[]) => Promise<void>} run `prefix` goes before the job's command
 */
export async function schedule(jobs, { concurrency, hasNamespaces }, run) {
  const isIsolated = (/** @type {Job} */ job) => hasNamespaces && isEndToEnd(job) && !NEEDS_REGISTRY.includes(job.name);
  const drain = async (/** @type {Job[]} */ queue) => {
    for (let job = queue.shift(); job !== undefined; job = queue.shift())
      await run(job, isIsolated(job) ? IN_NAMESPACE : []);
  };
  const exclusive = jobs.filter(({ name }) => EXCLUSIVE.includes(name));
  // Clusters and large packages first, so that all cores stay busy to the end.
  const sizeOf = (/** @type {Job} */ job) => (isEndToEnd(job) ? 1_000 : job.files.length);
  const others = jobs.filter((job) => !exclusive.includes(job)).sort((a, b) => sizeOf(b) - sizeOf(a));
  const serial = others.filter((job) => isEndToEnd(job) && !isIsolated(job));
  const parallel = others.filter((job) => !serial.includes(job));
  await Promise.all([
    drain(serial).then(() => drain(parallel)),
    ...Array.from({ length: concurrency - 1 }, () => drain(parallel)),
  ]);
  await drain(exclusive);
}
