/**
 * `rheactl offline data verify` and `offline region list`. In their output, `kept` is data retained from a removed
 * replica, and `stray` is orphaned rows.
 */
import { RheaError, bytesText, fromLatin1, keyText, renderTable } from "@rhea/common";
import { nodeDisk } from "@rhea/common/env-node";
import { peerRoleName } from "@rhea/client";
import { inspectLog } from "@rhea/raft/offline";
import {
  checkStoppedData,
  listStoppedRegions,
  type Finding,
  type ReadGroups,
  type StoppedRegion,
} from "@rhea/store/offline";
import { warn, type Reporting } from "../diagnostics.js";
import { renderDocument, write } from "../output.js";
import type { LogOptions } from "./log-commands.js";

const shown = (key: string): string => keyText(fromLatin1(key));

/** If the log is unreadable, the data is checked without it, with a warning. */
function groupsOf(context: Reporting, directory: string, { logDir }: LogOptions): ReadGroups {
  return async () => {
    const logDirectory = logDir ?? `${directory}/log`;
    const log = (await nodeDisk.stat(logDirectory)) && (await inspectLog(nodeDisk, logDirectory));
    if (log !== undefined && log.refusal === undefined && log.segments > 0) return log.groups;
    if (log === undefined && logDir !== undefined) throw new RheaError("NOT_FOUND", `--log-dir ${logDir}: not found`);
    const why =
      log?.refusal === undefined ? "has no log: give --log-dir" : "is damaged: see rheactl offline log verify";
    warn(context, `the data was not compared with the log, as ${logDirectory} ${why}`);
    return undefined;
  };
}

function adviceOn({ subject }: Finding): string {
  switch (subject.kind) {
    case "store":
      return "Replace this store; its regions are copied from their other replicas. Keep the directory until they are. If it has the last copy, save what is left: rheactl offline data export.";
    case "region":
      return `Start the store, then replace this replica: rheactl remove-peer ${subject.id} STORE. If it is the last copy, first save what is left: rheactl offline data export DIR region ${subject.id}.`;
    case "kept":
      return `This is data of a former replica, which nobody is served. If you do not need it: rheactl kept drop STORE ${subject.id}.`;
    case "stray":
      return "Nobody is served these rows, but a damaged key or record may have taken them from a region. Start the store and run rheactl verify.";
  }
}

const subjectName = ({ subject }: Finding): string =>
  "id" in subject ? `${subject.kind} ${subject.id}` : subject.kind;

/** Groups findings by subject, with one piece of advice each. */
function findingsText(findings: readonly Finding[]): string {
  const bySubject = new Map<string, { advice: string; lines: string[] }>();
  for (const finding of findings) {
    const { what, count, keys } = finding;
    const group = bySubject.getOrInsertComputed(subjectName(finding), () => ({ advice: adviceOn(finding), lines: [] }));
    const named = keys.map((key) => `"${shown(key)}"`).join(", ") + (count > keys.length ? ", ..." : "");
    const details = `${count > 1 ? `, ${count} times` : ""}${keys.length > 0 ? `: ${named}` : ""}`;
    group.lines.push(`${subjectName(finding)}: ${what}${details}\n`);
  }
  // The advice for a damaged store supersedes all other advice.
  const isLost = bySubject.has("store");
  return [...bySubject]
    .map(([name, { lines, advice }]) => lines.join("") + (isLost && name !== "store" ? "" : `  ${advice}\n`))
    .join("");
}

/**
 * `offline data verify DIR`: reads every row and record, and says what is damaged and what to do.
 * @throws RheaError CORRUPTION if anything is; LOCKED, NOT_FOUND, VERSION_UNSUPPORTED.
 */
export async function dataVerify(context: Reporting, directory: string, options: LogOptions): Promise<void> {
  const { checked, findings } = await checkStoppedData(directory, groupsOf(context, directory, options));
  const ofStore = findings.find(({ subject }) => subject.kind === "store");
  const json = findings.map((finding) => {
    const { subject, what, count, keys } = finding;
    return { ...subject, what, count, keys: keys.map(shown), advice: adviceOn(ofStore ?? finding) };
  });
  const { regions, kept, rows, chunks } = checked;
  const summary = `Checked: regions ${regions}, kept ${kept}, rows ${rows}, changelog chunks ${chunks}.`;
  const text = `${findingsText(findings)}${summary}${findings.length === 0 ? " No damage was found." : ""}\n`;
  const { output, cli } = context;
  await write(cli.stdout, output === "table" ? text : renderDocument(output, { checked, findings: json }));
  if (findings.length === 0) return;
  const subjects = [...new Set(findings.map(subjectName))];
  const more = subjects.length > 10 ? ` and ${subjects.length - 10} more` : "";
  throw new RheaError("CORRUPTION", `${directory}: damage was found (${subjects.slice(0, 10).join(", ")}${more})`);
}

function regionJson({ regionId, peerId, state, why, record, applied, log }: StoppedRegion) {
  const descriptor = record?.descriptor;
  return {
    regionId,
    peerId,
    state,
    why: why ?? null,
    startKey: descriptor ? shown(descriptor.start) : null,
    endKey: descriptor ? shown(descriptor.end) : null,
    epoch: descriptor?.epoch ?? null,
    peers: descriptor?.peers.map((peer) => ({ ...peer, role: peerRoleName(peer.role) })) ?? [],
    appliedIndex: applied?.index ?? null,
    approximateSize: applied?.approximateSize ?? null,
    approximateKeys: applied?.approximateKeys ?? null,
    log:
      log && state !== "removed"
        ? { ...log.hardState, firstIndex: log.truncatedIndex + 1, lastIndex: log.lastIndex }
        : null,
  };
}

/**
 * `offline region list DIR`: the store's peers as its next start would find them; `all`: removed ones too.
 * @throws RheaError LOCKED, NOT_FOUND; CORRUPTION where the engine does not open.
 */
export async function regionList(
  context: Reporting,
  directory: string,
  options: LogOptions & { readonly all?: boolean },
) {
  const { regions, findings } = await listStoppedRegions(directory, groupsOf(context, directory, options));
  const list = regions.filter(({ state }) => options.all === true || state !== "removed").map(regionJson);
  const rows = list.map(({ regionId, peerId, startKey, endKey, epoch, peers, log, approximateSize, ...rest }) => [
    ...[regionId, peerId, startKey ?? "?", endKey ?? "?", epoch ? `${epoch.confVer}.${epoch.version}` : "-"],
    peers.map(({ storeId, role }) => (role === "voter" ? storeId : `${storeId}(${role})`)).join(" ") || "-",
    ...[log?.term ?? "-", rest.appliedIndex ?? "-", log?.lastIndex ?? "-"],
    approximateSize === null ? "-" : bytesText(approximateSize),
    rest.why === null ? rest.state : `${rest.state}: ${rest.why}`,
  ]);
  const headers = ["ID", "PEER", "START", "END", "EPOCH", "STORES", "TERM", "APPLIED", "LAST", "SIZE", "STATE"];
  const { output, cli } = context;
  await write(cli.stdout, output === "table" ? renderTable(headers, rows) : renderDocument(output, list));
  if (findings.length > 0) warn(context, "damage was found: run rheactl offline data verify");
}
