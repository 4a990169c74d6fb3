/** `timestamp`: allocates timestamps from PD's timestamp oracle, or decodes one. */
import { timestampParts } from "@rhea/client";
import { RheaError } from "@rhea/common";
import { optionalNumber, printText, type CommandContext } from "./context.js";

/** Timestamps are strings here: JSON's numbers would round them. */
function timestampJson(timestamp: bigint) {
  const { physicalMs, logical } = timestampParts(timestamp);
  return { timestamp: String(timestamp), time: new Date(physicalMs).toISOString(), physicalMs, logical };
}

export async function timestamp(
  context: CommandContext,
  given: string | undefined,
  options: { readonly count?: string },
): Promise<void> {
  if (given !== undefined) {
    if (!/^\d+$/.test(given) || options.count !== undefined)
      throw new RheaError("INVALID_ARGUMENT", `timestamp ${given}: expected digits only, and no --count with them`);
    const parts = timestampJson(BigInt(given));
    await printText(context, parts, `${parts.time} ${parts.logical}\n`);
    return;
  }
  const count = optionalNumber(options.count, "--count") ?? 1;
  const first = await (await context.client()).getTimestamps(count);
  const text = count === 1 ? `${first}\n` : `${first} ${first + BigInt(count)}\n`;
  await printText(context, { ...timestampJson(first), count }, text);
}
