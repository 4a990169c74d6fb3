/** Histograms in Prometheus' text format. prom-client's own would have to hear of each operation. */
import { DURATION_BOUNDS_MS, type Durations } from "../engine/durations.js";

const BOUNDS = [...DURATION_BOUNDS_MS.map((ms) => String(ms / 1_000)), "+Inf"];

/** One metric in seconds. Each series comes with its labels as they are written: `type="read"`. */
export function histogramText(
  name: string,
  help: string,
  series: readonly (readonly [labels: readonly string[], times: Durations])[],
): string {
  const lines = [`# HELP ${name} ${help}`, `# TYPE ${name} histogram`];
  for (const [labels, { counts, sumMs }] of series) {
    let count = 0;
    for (const [bucket, bound] of BOUNDS.entries()) {
      count += counts[bucket] ?? 0;
      lines.push(`${name}_bucket{${[...labels, `le="${bound}"`].join(",")}} ${count}`);
    }
    const own = labels.length === 0 ? "" : `{${labels.join(",")}}`;
    lines.push(`${name}_sum${own} ${sumMs / 1_000}`, `${name}_count${own} ${count}`);
  }
  return `\n${lines.join("\n")}\n`;
}
