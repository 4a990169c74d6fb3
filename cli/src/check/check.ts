/** `rheactl check`: runs a random workload on the cluster, and checks its history for linearizability. */
import { RheaError } from "@rhea/common";
import { numberWithin, printText, type CommandContext } from "../commands/context.js";
import { durationMs } from "../commands/duration.js";
import { withScratch } from "../commands/scratch.js";
import { runRounds } from "./rounds.js";

export interface CheckOptions {
  readonly duration: string;
  readonly clients: string;
  readonly prefix?: string;
}

/**
 * Runs the command. After the result it throws CORRUPTION for a violation, CANCELLED if it was interrupted, UNAVAILABLE
 * if undecided.
 */
export async function check(context: CommandContext, options: CheckOptions): Promise<void> {
  const { cli } = context;
  const seconds = durationMs(options.duration, "--duration", { minMs: 1_000, maxMs: 7 * 86_400_000 }) / 1_000;
  const count = numberWithin(options.clients, "--clients", 1, 32);
  const clients = [await context.client()];
  while (clients.length < count) clients.push(await context.anotherClient());
  const where = { name: "check", base: options.prefix };
  const { result, isInterrupted, cleanupError } = await withScratch(context, where, async (scratch) => {
    const beginMs = cli.now();
    const checked = await runRounds({ clients, seconds, scratch, time: cli, random: Math.random });
    return {
      ...checked,
      clients: count,
      seconds: Math.round((cli.now() - beginMs) / 100) / 10,
      prefix: scratch.prefix,
    };
  });
  const { verdict, reason, witness } = result;
  const { reads, writes, failed, unknown } = result.operations;
  const work = `${reads} reads and ${writes} writes by ${count} clients in ${result.seconds} s`;
  const summary = `${verdict}: ${work}; ${failed} more failed, ${unknown} have an unknown outcome`;
  await printText(context, { ...result, interrupted: isInterrupted }, `${[summary, ...witness].join("\n")}\n`);
  if (verdict === "violation") {
    throw new RheaError("CORRUPTION", `check: ${reason}: keep this output and the logs, and run rheactl verify`);
  }
  if (isInterrupted) throw new RheaError("CANCELLED", `check: interrupted after ${result.seconds} s`);
  if (verdict === "undecided") throw new RheaError("UNAVAILABLE", `check: undecided: ${reason}: run it again`);
  if (cleanupError !== undefined) throw cleanupError;
}
