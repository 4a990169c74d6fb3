/** Prometheus' text format for a handful of figures. Labels are bounded: never region ids or keys. */

type Sample = readonly [labels: Readonly<Record<string, string>>, value: number];

/** Formats one metric, one sample a line. */
const metricOf =
  (type: "counter" | "gauge") =>
  (name: string, help: string, value: number | boolean | readonly Sample[]): string => {
    const samples: readonly Sample[] = typeof value === "object" ? value : [[{}, Number(value)]];
    const lines = samples.map(([labels, count]) => `${name}${formatLabels(labels)} ${count}\n`);
    return `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n${lines.join("")}`;
  };

export const counter = metricOf("counter");
export const gauge = metricOf("gauge");

/** How often each state occurs, as samples with the label `state`. */
export function countStates(states: readonly string[]): readonly Sample[] {
  return [...new Set(states)].map((state) => [{ state }, states.filter((other) => other === state).length]);
}

/** Adds to each metric the samples that others have of it, under their labels: a metric's samples must stand together. */
export function withLabelled(
  own: readonly string[],
  others: readonly (readonly [labels: Sample[0], metrics: readonly string[]])[],
): readonly string[] {
  const headOf = (metric: string) => metric.slice(0, metric.indexOf("\n"));
  const all = new Map(own.map((metric) => [headOf(metric), metric]));
  for (const [labels, metrics] of others) {
    const added = formatLabels(labels).slice(1, -1);
    for (const metric of metrics) {
      const samples = metric
        .replace(/^#.*\n/gm, "")
        .replace(
          /^(\w+)(\{)?/gm,
          (_, name: string, brace?: string) => `${name}{${added}${brace === undefined ? "}" : ","}`,
        );
      all.set(headOf(metric), (all.get(headOf(metric)) ?? metric.replace(/^\w.*\n/gm, "")) + samples);
    }
  }
  return [...all.values()];
}

function formatLabels(labels: Sample[0]): string {
  const pairs = Object.entries(labels).map(([name, value]) => `${name}=${JSON.stringify(value)}`);
  return pairs.length === 0 ? "" : `{${pairs.join(",")}}`;
}
