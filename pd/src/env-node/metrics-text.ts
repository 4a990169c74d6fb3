/** Metric definitions, and Prometheus' text format for them. Labels are bounded: never region ids or keys. */

/** A value with its label values, in the order of the metric's `labels`. */
type Sample = readonly [labelValues: readonly string[], value: number];

/** A metric that is read from a `Source` at each scrape. */
export interface Metric<Source> {
  readonly name: string;
  readonly type: "counter" | "gauge";
  readonly help: string;
  readonly labels: readonly string[];
  readonly read: (source: Source) => number | boolean | readonly Sample[];
}

const metricOf =
  (type: "counter" | "gauge") =>
  <Source>(
    name: string,
    help: string,
    read: Metric<Source>["read"],
    labels: readonly string[] = [],
  ): Metric<Source> => ({ name, type, help, labels, read });

export const counter = metricOf("counter");
export const gauge = metricOf("gauge");

/** How often each state occurs, as samples with one label. */
export function countStates(states: readonly string[]): readonly Sample[] {
  return [...new Set(states)].map((state) => [[state], states.filter((other) => other === state).length]);
}

/** Formats each metric. The samples of `guests` follow those of `source`, with their cluster id in the label `guest`. */
export function formatMetrics<Source>(
  metrics: readonly Metric<Source>[],
  source: Source,
  guests: readonly (readonly [clusterId: number, source: Source])[] = [],
): string[] {
  return metrics.map((metric) =>
    [
      `# HELP ${metric.name} ${metric.help}\n# TYPE ${metric.name} ${metric.type}\n`,
      ...sampleLines(metric, source, []),
      ...guests.flatMap(([clusterId, guest]) => sampleLines(metric, guest, [`guest="${clusterId}"`])),
    ].join(""),
  );
}

function sampleLines<Source>(
  { name, labels, read }: Metric<Source>,
  source: Source,
  extra: readonly string[],
): string[] {
  const reading = read(source);
  const samples: readonly Sample[] = typeof reading === "object" ? reading : [[[], Number(reading)]];
  return samples.map(([values, value]) => {
    const pairs = [...extra, ...labels.map((label, at) => `${label}=${JSON.stringify(values[at] ?? "")}`)];
    return `${name}${pairs.length === 0 ? "" : `{${pairs.join(",")}}`} ${value}\n`;
  });
}
