/** The medians of all rounds, and the ratios between scenarios. */
import { median } from "../kv/results.js";
import type { Figure } from "../report.js";
import type { Result } from "./loader.js";
import { APIS, cellName } from "./mixed.js";

/** Each scenario's results, one per round. */
type Runs = ReadonlyMap<string, readonly Result[]>;

const less = (name: string, unit: string, goal?: number) => ({ name, unit, goal, better: "less" }) as const;
const more = (name: string, unit: string, goal?: number) => ({ name, unit, goal, better: "more" }) as const;

const FIELDS = {
  updatesPerSec: more("pairs", "/s"),
  burstPerSec: more("busy tenant's puts", "/s"),
  floodPerSec: more("flood", "/s"),
  peakPerSec: more("peak", "/s"),
  offeredRatio: more("offered", "x peak"),
  servedRatio: more("served", "x peak", 0.8),
  p50ms: less("p50", "ms"),
  p99ms: less("p99", "ms"),
  refusals: less("refusals", ""),
  refusalP99ms: less("time to refusal, p99", "ms"),
  refusalMaxMs: less("time to refusal, max", "ms", 1000),
  failures: less("failures", "", 0),
  eventsMissing: less("missing events", "", 0),
  elections: less("elections", "", 0),
  leaderTransfers: less("leader transfers", ""),
  leasesLost: less("lost leases", "", 0),
  renewalGapMaxMs: less("time between renewals, max", "ms", 5000),
  recoverySeconds: less("recovery", "s", 5),
  cores: less("CPU", "cores"),
  mib: less("memory", "MiB"),
  stealPercent: less("steal time", "%"),
};

/** `null` stands for a time that never came. */
function valuesOf(results: readonly Result[], field: string): number[] {
  return results.filter((result) => field in result).map((result) => Number(result[field] ?? Infinity));
}

/** Counts that must be zero are summed, because a median would hide one bad round. */
export function summarize(scenario: string, results: readonly Result[]): Figure[] {
  return Object.entries(FIELDS).flatMap(([field, figure]) => {
    const values = valuesOf(results, field);
    if (values.length === 0) return [];
    const measured = figure.goal === 0 ? values.reduce((sum, value) => sum + value) : median(values);
    return { ...figure, measured, goal: field === "mib" && /^rhea:\d+$/.test(scenario) ? 1024 : figure.goal };
  });
}

/** The ratios of medians, wherever both scenarios have run. */
export function ratios(runs: Runs): Figure[] {
  const ratio = (field: string, ours: string, theirs: string, figure: Omit<Figure, "measured">): Figure[] => {
    const of = (scenario: string) => median(valuesOf(runs.get(scenario) ?? [], field));
    // A latency of 0 means that nothing was served.
    const measured = figure.better === "less" && of(ours) === 0 ? Infinity : of(ours) / of(theirs);
    return runs.has(ours) && runs.has(theirs) ? [{ ...figure, measured }] : [];
  };
  const p99 = (ours: string, theirs: string, name = `${ours} / ${theirs}`) =>
    ratio("p99ms", ours, theirs, less(`p99, ${name}`, "x"));
  const alone = "rhea:1:burst";
  const steady = [...runs.keys()].flatMap((name) => {
    if (!name.startsWith("rhea:") || name === alone) return [];
    if (!name.endsWith(":burst")) return [];
    const puts = ratio("burstPerSec", name, alone, more(`puts, ${name} / ${alone}`, "x"));
    return [...puts, ...p99(name, name.replace("rhea", "etcd"))];
  });
  const acrossApis = APIS.flatMap((api) => {
    const other = api === "etcd" ? "native" : "etcd";
    return p99(cellName(api, other), cellName(api, api), `quiet ${api}: ${other} flood / ${api} flood`);
  });
  return [...steady, ...acrossApis];
}
