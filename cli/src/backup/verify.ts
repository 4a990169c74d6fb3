/** `rheactl backup verify`: reads and checks all that one restore point needs. It uses no cluster. */
import { bytesText } from "@rhea/common";
import { verifyPoint } from "@rhea/backup";
import { printText, type CommandContext } from "../commands/context.js";
import { progressBar, startProgress } from "../diagnostics.js";
import { openSelection, type ReadFlags } from "./reader.js";

export async function verifyBackup(context: CommandContext, flags: ReadFlags): Promise<void> {
  const { repository, selector } = await openSelection(context, flags);
  const progress = startProgress(context);
  const bar = progressBar(context, progress, "verifying", bytesText);
  const result = await verifyPoint(repository, selector, bar).finally(() => progress.clear());
  for (const warning of result.warnings) progress.warn(warning);
  const { id, time, objects, rows, bytes } = result;
  await printText(
    context,
    result,
    `backup ${id} of ${time} is intact: ${objects} objects, ${rows} rows, ${bytesText(bytes)}\n`,
  );
}
