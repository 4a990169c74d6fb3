/** What the campaign programs share: `FROM COUNT STEP [KIND]` in, a line of JSON per simulation out. */
import { RheaError } from "@rhea/common";

/** Checks that `given` is in `known`, and throws INVALID_ARGUMENT if not. Returns undefined for an empty name. */
export function oneOf<Name extends string>(known: readonly Name[], given = ""): Name | undefined {
  const found = known.find((name) => name === given);
  if (found !== undefined || given === "") return found;
  throw new RheaError("INVALID_ARGUMENT", `${given} is unknown: expected one of ${known.join(", ")}`);
}

/**
 * Runs COUNT seeds in this process, one at a time: FROM, FROM + STEP, and so on. A violation in a report does not
 * change the exit code. The parent process parses every line of standard output, so nothing else may write there.
 */
export async function runCampaign<Kind extends string>(
  kinds: readonly Kind[],
  runSimulation: (seed: number, kind: Kind | undefined) => Promise<object>,
): Promise<void> {
  const [from = "1", count = "1", step = "1", name] = process.argv.slice(2);
  if (![from, count, step].every((text) => /^\d+$/.test(text)))
    throw new RheaError("INVALID_ARGUMENT", `${from} ${count} ${step}: expected the numbers FROM COUNT STEP`);
  const kind = oneOf(kinds, name);
  for (let i = 0; i < Number(count); i++) {
    const report = await runSimulation(Number(from) + i * Number(step), kind);
    process.stdout.write(`${JSON.stringify(report)}\n`);
  }
}
