/** Kubernetes' storage tests, each on a keyspace of its own. */
import assert from "node:assert/strict";
import type { Socket } from "node:net";
import { serveKeyspace } from "../harness/proxy.js";
import { hear, withCluster, withCommand } from "./judge.js";

/**
 * This test gives two writes 100 ms, which a busy machine may miss whatever the server does. No other failure gets a
 * second attempt.
 */
const TOO_SLOW = /TestCompact: compact_test.go:\d+: No waiters$/;
const ATTEMPTS = 3;
const UNIT_MS: Readonly<Record<string, number>> = { h: 3_600_000, m: 60_000, s: 1_000, ms: 1 };

/** Reads a duration as Go prints it: `10m0s`. */
function millisecondsOf(duration: string): number {
  assert.match(duration, /^([\d.]+(ms|[hms]))+$/);
  const parts = [...duration.matchAll(/([\d.]+)(ms|[hms])/g)];
  return parts.reduce((sum, [, count, unit = ""]) => sum + Number(count) * (UNIT_MS[unit] ?? NaN), 0);
}

/** `tests`: a regular expression for their names. */
export function judgeStorage(times: number, tests = "."): Promise<void> {
  return withCluster({ stores: 3 }, async (cluster) => {
    let count = 0;
    const serveTest = async (progressInterval: string, socket: Socket) => {
      const testHasEnded = new Promise((resolve) => socket.once("close", resolve));
      const keyspace = await cluster.create(`test-${count++}`, { progressMs: millisecondsOf(progressInterval) });
      const service = await serveKeyspace(keyspace.name, () => cluster.readyEndpoints);
      socket.write(`http://${service.address}\n`);
      await testHasEnded;
      service.close();
      await (await cluster.admin()).keyspaces.delete(keyspace);
    };
    await withCommand(serveTest, async (command) => {
      for (let time = 1; time <= times; time++) {
        for (let [attempt, wanted] = [1, tests]; wanted !== ""; attempt++) {
          const again = await hear(cluster, {
            judge: "kubernetes-storage",
            title: `run ${time} of ${times}${attempt === 1 ? "" : `, attempt ${attempt} at ${wanted}`}`,
            args: ["--tests", wanted, `${command} "$WATCH_PROGRESS_INTERVAL"`],
            repeated: attempt < ATTEMPTS ? TOO_SLOW : undefined,
          });
          wanted = again.map((test) => `^${test}$`).join("|");
        }
      }
    });
  });
}
