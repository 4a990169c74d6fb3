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

function formatLabels(labels: Sample[0]): string {
  const pairs = Object.entries(labels).map(([name, value]) => `${name}=${JSON.stringify(value)}`);
  return pairs.length === 0 ? "" : `{${pairs.join(",")}}`;
}
