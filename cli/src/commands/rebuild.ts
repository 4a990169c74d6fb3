/**
 * `pd rebuild`: rebuilds the placement driver's lost metadata from the stores' reports, after a preview and
 * confirmation.
 */
import { RheaError, keyText, renderTable } from "@rhea/common";
import type { PdSurvey, SurveyedStore } from "@rhea/client";
import { write } from "../output.js";
import { print, requireConfirmation, type CommandContext } from "./context.js";

/** Stores reconnect within about this long after PD starts, so an incomplete preview is polled until then. */
const RECONNECT_WAIT_MS = 10_000;
const POLL_MS = 500;
const STALE_DISK_WARNING = [
  "By continuing without the silent stores, you confirm that no store has a disk from a backup or an older snapshot.",
  "Stop any that has, and replace it afterwards: otherwise acknowledged writes can be lost.",
];

export interface RebuildOptions {
  readonly yes?: boolean;
  readonly incomplete?: boolean;
}

/** Throws OPERATION_REFUSED if PD still has its metadata, or if the stores' reports are incomplete or conflict. */
export async function rebuild(context: CommandContext, options: RebuildOptions): Promise<void> {
  const { cli, output } = context;
  const admin = await context.admin();
  const preview = await pollPreview(context);
  const missing = missingParts(preview);
  if (output === "table") await write(cli.stdout, describe(preview, missing));
  if (preview.conflicts.length > 0) {
    throw new RheaError("OPERATION_REFUSED", `nothing was changed: ${preview.conflicts.join("; ")}`);
  }
  if (missing.length > 0 && options.incomplete !== true) {
    throw new RheaError(
      "OPERATION_REFUSED",
      `nothing was changed: ${missing.join("; ")}: bring them back and retry, or add --incomplete: stores that return later are added then`,
    );
  }
  if (options.yes !== true) await requireConfirmation(cli, 'Type "rebuild" to continue: ', "rebuild");
  // `since` identifies the previewed loss, so that the call also succeeds if PD has been rebuilt meanwhile.
  const since = preview.loss?.since ?? 0;
  const done = await admin.rebuildRecords({ preview: false, incomplete: options.incomplete === true, since });
  const result = { rebuilt: true, alreadyDone: done.alreadyDone, regions: preview.regionCount, nextId: preview.nextId };
  const text = done.alreadyDone ? "the records were already rebuilt by someone else" : "the records are rebuilt";
  await print(context, result, ["RESULT"], [[text]]);
}

async function pollPreview(context: CommandContext): Promise<PdSurvey> {
  const { cli } = context;
  const admin = await context.admin();
  const untilMs = cli.now() + RECONNECT_WAIT_MS;
  for (;;) {
    const { survey: preview } = await admin.rebuildRecords({ preview: true });
    if (preview === null) throw new RheaError("INTERNAL", "PD's answer has no survey");
    if (missingParts(preview).length === 0 || cli.now() >= untilMs) return preview;
    await cli.sleep(POLL_MS);
  }
}

/**
 * Describes the stores and key ranges that have not reported yet. The API's `heard` means that a store has reported.
 */
function missingParts({ gaps, stores, regionCount }: PdSurvey): string[] {
  const unreachable = stores.filter(({ heard }) => !heard).map(nameOf);
  return [
    ...(unreachable.length === 0
      ? []
      : [`${unreachable.join(", ")} ${unreachable.length === 1 ? "is" : "are"} silent`]),
    ...(gaps.length === 0 ? [] : [`${gaps.length} key ranges have no leader`]),
    ...(regionCount === 0 ? ["no store leads a region"] : []),
  ];
}

const nameOf = ({ store }: SurveyedStore): string => store?.name ?? "?";

function describe(preview: PdSurvey, missing: readonly string[]): string {
  const { loss, stores, regionCount, gaps, conflicts, nextId } = preview;
  const rows = stores.map((one) => [
    ...[one.store?.storeId ?? 0, nameOf(one), one.store?.address ?? "", one.heard ? "here" : "silent"],
    ...[one.peers, one.leaders, one.problem],
  ]);
  const range = (start: Uint8Array, end: Uint8Array): string =>
    `from ${start.length === 0 ? "the first key" : keyText(start)} up to ${end.length === 0 ? "the last" : keyText(end)}`;
  return [
    `PD has lost its records: ${loss?.evidence ?? ""}`,
    "The stores know:",
    renderTable(["ID", "NAME", "ADDRESS", "STATE", "PEERS", "LEADERS", "PROBLEM"], rows).trimEnd(),
    `${regionCount} regions have a leader; ${missing.length === 0 ? "every key is covered" : missing.join("; ")}`,
    ...gaps.map(({ startKey, endKey }) => `  no leader ${range(startKey, endKey)}`),
    ...conflicts.map((conflict) => `  contradiction: ${conflict}`),
    ...(stores.every(({ heard }) => heard) ? [] : STALE_DISK_WARNING),
    `New ids begin at ${nextId}. Known only to PD, and therefore lost: settings made with rheactl cluster --set, drains under way,`,
    "labels set by hand, and which stores were removed for good (do not start those again).",
    "",
  ].join("\n");
}
