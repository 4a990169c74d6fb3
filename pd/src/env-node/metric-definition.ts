/**
 * Metric definitions, and their collection into a prom-client registry. Labels are bounded: never region ids or keys.
 */
import { Counter, Gauge, type Registry } from "prom-client";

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

/**
 * Reads each metric into the registry of one scrape. `guests` are the other clusters that share this PD: their samples
 * carry the cluster id in the label `guest`.
 */
export function collectMetrics<Source>(
  registry: Registry,
  metrics: readonly Metric<Source>[],
  source: Source,
  guests: readonly (readonly [clusterId: number, source: Source])[] = [],
): void {
  for (const { name, type, help, labels, read } of metrics) {
    const config = { name, help, labelNames: guests.length > 0 ? ["guest", ...labels] : labels, registers: [registry] };
    const metric = type === "counter" ? new Counter(config) : new Gauge(config);
    const collect = (from: Source, extra: Readonly<Record<string, string>>): void => {
      const reading = read(from);
      const samples: readonly Sample[] = typeof reading === "object" ? reading : [[[], Number(reading)]];
      for (const [values, value] of samples) {
        const all = { ...extra, ...Object.fromEntries(labels.map((label, at) => [label, values[at] ?? ""])) };
        if (metric instanceof Gauge) metric.set(all, value);
        else metric.inc(all, value);
      }
    };
    collect(source, {});
    for (const [clusterId, guest] of guests) collect(guest, { guest: String(clusterId) });
  }
}
