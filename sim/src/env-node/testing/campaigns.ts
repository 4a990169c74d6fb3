/** Campaigns that run in child processes. */
import assert from "node:assert/strict";
import { runPart, type Reports } from "../campaign-process.js";

/**
 * Call it in a suite. The result runs `count` seeds, which must all hold, and returns their reports. `replay` gives the
 * command for a seed that fails. The processes end with the test.
 */
export function campaignRunner<Kind extends keyof Reports>(
  kind: Kind,
  replay: (seed: number, profile: string) => string,
) {
  let abort: AbortController;
  beforeEach(() => void (abort = new AbortController()));
  afterEach(() => abort.abort());
  return async (from: number, count: number, { profile = "", processes = 1 } = {}): Promise<Reports[Kind][]> => {
    const reports: Reports[Kind][] = [];
    const startedMs = performance.now();
    const parts = Array.from({ length: processes }, (_, i) => {
      const part = { from: from + i, count: count / processes, step: processes, profile };
      return runPart(kind, part, abort.signal, (report) => void reports.push(report));
    });
    await Promise.all(parts);
    const totals = (["virtualMs", "events", "operations", "completed"] as const).map(
      (name) => `${name} ${reports.reduce((sum, report) => sum + report[name], 0)}`,
    );
    const seconds = ((performance.now() - startedMs) / 1000).toFixed(1);
    console.log(`${count} ${profile || kind} worlds from seed ${from} on in ${seconds} s: ${totals.join(", ")}`);
    const findings = reports.flatMap(({ seed, failure }) =>
      failure === undefined ? [] : `seed ${seed}: ${failure}\n  ${replay(seed, profile)}`,
    );
    assert(findings.length === 0, findings.join("\n"));
    assert.equal(new Set(reports.map(({ seed }) => seed)).size, count);
    return reports;
  };
}
