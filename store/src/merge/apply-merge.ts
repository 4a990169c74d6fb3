/** What the commands of a merge do at their place in a log. Each is judged by replicated state alone, so a late or repeated one is refused everywhere. */
import { EMPTY_BYTES, RheaError } from "@rhea/common";
import { CommandKind, MergeAttempt as WireAttempt, type Command } from "@rhea/proto";
import type { CommittedEntry } from "@rhea/raft";
import { encodeApplied } from "../format/command-result.js";
import type { MergeAttempt } from "../format/merge-bond.js";
import { attemptFromProto } from "../format/merge-record.js";
import { whyWhole } from "../keyspaces/hold.js";
import type { Region } from "../region/region.js";
import type { PendingCommand } from "../region/reply-sink.js";
import { absorb } from "./absorb.js";
import { isBoundBy, isSameEpoch, partnerOf, whyUnfit } from "./rules.js";

/** Changes the region, or says why not. */
type Effect = (region: Region, merge: MergeAttempt, index: number) => string | undefined;

interface Application {
  readonly command: Command;
  readonly pending: PendingCommand | undefined;
}

const DECIDED = "that attempt is over";

function whyNotFree({ bond, descriptor, context }: Region, asked: MergeAttempt["source"]): string | undefined {
  if (bond !== undefined) return `it is merging with region ${partnerOf(bond)}`;
  const isAsAsked = descriptor.regionId === asked.regionId && isSameEpoch(descriptor.epoch, asked.epoch);
  return isAsAsked ? whyWhole(descriptor, context.overlay) : "its range or members have changed";
}

const reserve: Effect = (region, { target, source }, index) => {
  const why = whyNotFree(region, target) ?? whyUnfit(region.descriptor, source);
  if (why === undefined) region.setBond({ state: "reserved", attempt: index, target: region.descriptor, source });
  return why;
};

const prepare: Effect = (region, merge) => {
  const why = whyNotFree(region, merge.source);
  if (why !== undefined) return why;
  region.setBond({ state: "frozen", ...merge });
  region.watchWaits.dismiss();
  region.lockWaits.dismiss();
  return undefined;
};

const refuse: Effect = (region, merge) => {
  if (!isBoundBy(region.bond, merge, "reserved")) return DECIDED;
  region.setBond({ state: "refused", ...merge });
  return undefined;
};

/** Ends the epoch also where the source never froze: a prepare may still be on its way. */
const rollBack: Effect = (region, merge) => {
  const { bond, descriptor } = region;
  const { epoch } = descriptor;
  if (isBoundBy(bond, merge, "frozen")) region.setBond(undefined);
  else if (bond?.state === "frozen" || !isSameEpoch(epoch, merge.source.epoch)) return DECIDED;
  region.setDescriptor({ ...descriptor, epoch: { ...epoch, version: epoch.version + 1 } });
  return undefined;
};

const release: Effect = (region, merge) => {
  if (!isBoundBy(region.bond, merge, "refused")) return DECIDED;
  region.setBond(undefined);
  region.context.merges.counts.takenBack++;
  return undefined;
};

const attemptIn = ({ value }: Command): MergeAttempt => attemptFromProto(WireAttempt.decode(value ?? EMPTY_BYTES));

function answer(region: Region, { pending }: Application, why: string | undefined): void {
  const { regionId } = region;
  if (why === undefined) {
    pending?.sink.command(pending.id, encodeApplied(region.revision));
    region.context.onChanged(region);
  } else {
    const details = { regionId };
    pending?.sink.error(
      pending.id,
      new RheaError("OPERATION_REFUSED", `region ${regionId}: cannot merge: ${why}`, { details }),
    );
  }
}

function applying(effect: Effect) {
  return (region: Region, entry: CommittedEntry, application: Application): void => {
    const why = effect(region, attemptIn(application.command), entry.index);
    region.advance(entry.index, entry.term);
    answer(region, application, why);
  };
}

async function commit(region: Region, entry: CommittedEntry, application: Application): Promise<void> {
  const merge = attemptIn(application.command);
  const isOpen = isBoundBy(region.bond, merge, "reserved");
  if (isOpen && region.descriptor.epoch.confVer === merge.target.epoch.confVer) {
    await absorb(region, merge, entry);
    answer(region, application, undefined);
    return;
  }
  // Members that were set by force need not be on the source's stores.
  const why = refuse(region, merge, entry.index) ?? "its members were set by force";
  region.advance(entry.index, entry.term);
  answer(region, application, why);
}

/** The rows of `apply.ts`. Each sets the applied index itself. */
export const APPLY_MERGE = {
  [CommandKind.CMD_MERGE_RESERVE]: applying(reserve),
  [CommandKind.CMD_MERGE_PREPARE]: applying(prepare),
  [CommandKind.CMD_MERGE_COMMIT]: commit,
  [CommandKind.CMD_MERGE_REFUSE]: applying(refuse),
  [CommandKind.CMD_MERGE_ROLLBACK]: applying(rollBack),
  [CommandKind.CMD_MERGE_RELEASE]: applying(release),
};
