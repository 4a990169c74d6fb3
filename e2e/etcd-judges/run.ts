/**
 * `npm run judges -- [storage|robustness|apiserver] [flags]`: tests that were written for etcd and Kubernetes, on
 * keyspaces. See README.md.
 */
import { constants } from "node:os";
import { parseArgs } from "node:util";
import { hasGo } from "../harness/go.js";
import { killAll } from "../harness/process.js";
import { judgeApiserver } from "./apiserver.js";
import { areToolsRequired, interruption, say, total } from "./judge.js";
import { judgeRobustness, planRuns, type Run } from "./robustness.js";
import { judgeStorage } from "./storage.js";

const USAGE = `usage: npm run judges
       npm run judges -- storage [--times N] [--tests REGEX]
       npm run judges -- robustness [--runs N]
       npm run judges -- apiserver [--under-change] [--from STORE_PROGRAM] [--objects N]`;
const SHORT_RUNS: readonly Run[] = [
  { stores: 4, traffic: "kubernetes", fault: "killed" },
  { stores: 4, traffic: "etcd", fault: "cut off" },
];

function count(given: string): number {
  if (!/^[1-9]\d*$/.test(given)) throw new Error(`${given} is not a whole number of at least 1`);
  return Number(given);
}

/** Throws on wrong use. */
function choose([form, ...args]: string[]): () => Promise<unknown> {
  const text = (value: string) => ({ type: "string", default: value }) as const;
  switch (form) {
    case undefined:
      return () => Promise.all([judgeStorage(1), judgeRobustness(SHORT_RUNS)]);
    case "storage": {
      const { values } = parseArgs({ args, options: { times: text("1"), tests: text(".") } });
      return judgeStorage.bind(null, count(values.times), values.tests);
    }
    case "robustness": {
      const { values } = parseArgs({ args, options: { runs: text("20") } });
      return judgeRobustness.bind(null, planRuns(count(values.runs)));
    }
    case "apiserver": {
      const { values } = parseArgs({
        args,
        options: { objects: text("1500"), "under-change": { type: "boolean" }, from: { type: "string" } },
      });
      if (values.from !== undefined && values["under-change"] !== true) throw new Error("--from needs --under-change");
      return judgeApiserver.bind(null, count(values.objects), values["under-change"] === true, values.from);
    }
    default:
      throw new Error(`there is no judge ${form}`);
  }
}

let judge: () => Promise<unknown>;
try {
  judge = choose(process.argv.slice(2));
} catch (error) {
  process.stderr.write(`${(error as Error).message}\n${USAGE}\n`);
  process.exit(2);
}

if (process.platform === "linux" && hasGo()) {
  for (const signal of ["SIGINT", "SIGTERM"] as const)
    process.on(signal, () => process.exit(128 + constants.signals[signal]));
  // Both send their signals at once.
  process.on("exit", () => {
    interruption.abort();
    void killAll();
  });
  await judge();
  say(`${total.passed} passed, ${total.failed} failed`);
  process.exitCode = total.failed === 0 ? 0 : 1;
} else if (areToolsRequired) {
  say("FAILED   the judges of keyspaces need Linux and Go, and RHEA_REQUIRE_TOOLS is set");
  say("0 passed, 1 failed");
  process.exitCode = 1;
} else {
  say("skipped  the judges of keyspaces (they need Linux and Go)");
  say("0 passed, 0 failed, 1 skipped");
}
