/** The flags that all raft benchmarks share. */
import { parseArgs } from "node:util";
import { wholeNumber } from "../report.js";

/** The names of the flags with a number. */
export type Count = "seconds" | "outstanding" | "value-bytes" | "groups" | "kills";

export interface Settings {
  /** A short run that shows that the benchmark works, for CI. */
  readonly quick: boolean;
  /** Directory for CPU profiles of the members. */
  readonly profile: string | undefined;
  /** A number given, or the default of the kind of run. */
  count(name: Count, usual: number, quick: number): number;
}

/** Reads the flags behind the benchmark's name; ends the process where they make no sense. */
export function readSettings(): Settings {
  const { values } = parseArgs({
    options: {
      quick: { type: "boolean", default: false },
      profile: { type: "string" },
      seconds: { type: "string" },
      outstanding: { type: "string" },
      "value-bytes": { type: "string" },
      groups: { type: "string" },
      kills: { type: "string" },
    },
  });
  const { quick, profile } = values;
  return {
    quick,
    profile,
    count: (name, usual, short) => {
      const given = values[name];
      if (given === undefined) return quick ? short : usual;
      return wholeNumber(name, given);
    },
  };
}
