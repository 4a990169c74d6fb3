/**
 * Validates and evaluates the admin commands that advance revisions and sequences after a restore or an unsafe
 * recovery.
 */
import { EMPTY_BYTES, RheaError, asBuffer, prefixedLatin1 } from "@rhea/common";
import { CommandKind, MAX_RAISED_REVISION, Raise, type Command } from "@rhea/proto";
import { SEQUENCES } from "../../format/keys.js";
import { checkEntries, checkRange } from "./checks.js";
import { applied, decodeSequence, encodeSequence, type Decision, type ApplyContext, type View } from "./decision.js";
import { writesNothing } from "./writes.js";

/** Throws INVALID_ARGUMENT. */
export function decodeRaise({ value }: Command): Raise {
  try {
    return Raise.decode(value ?? EMPTY_BYTES);
  } catch (cause) {
    throw new RheaError("INVALID_ARGUMENT", "raiseCounters: the command's value is malformed", { cause });
  }
}

function checkNumber(name: string, value: number, max = Number.MAX_SAFE_INTEGER): void {
  if (!Number.isInteger(value) || value < 0 || value > max)
    throw new RheaError("INVALID_ARGUMENT", `${name} is ${value}; expected a whole number from 0 to ${max}`);
}

function checkRaise(command: Command): void {
  checkRange(command.key, command.endKey);
  const { revision, sequenceFloor, sequenceMargin, keyspaceMargin, repeatsBefore } = decodeRaise(command);
  checkNumber("raiseCounters: revision", revision, MAX_RAISED_REVISION);
  checkNumber("raiseCounters: keyspaceMargin", keyspaceMargin, MAX_RAISED_REVISION);
  checkNumber("raiseCounters: sequenceFloor", sequenceFloor);
  checkNumber("raiseCounters: sequenceMargin", sequenceMargin);
  checkNumber("raiseCounters: repeatsBefore", repeatsBefore, MAX_RAISED_REVISION);
  if (revision === 0 && sequenceMargin + keyspaceMargin > 0)
    throw new RheaError("INVALID_ARGUMENT", "raiseCounters: a margin needs a revision, which makes it safe to repeat");
}

function checkSequences(command: Command): void {
  checkEntries(command, "raiseSequences");
  for (const { value } of command.entries)
    checkNumber("raiseSequences: next", value.length === 8 ? decodeSequence(asBuffer(value)) : NaN);
}

function raiseSequences(view: View, { entries }: Command, { sequenceFloor }: ApplyContext): Decision {
  const raised = new Map<string, number>();
  for (const entry of entries) {
    const key = prefixedLatin1(SEQUENCES, entry.key);
    const current = raised.get(key) ?? decodeSequence(view(key), sequenceFloor);
    raised.set(key, Math.max(current, decodeSequence(asBuffer(entry.value))));
  }
  return applied([...raised].map(([key, next]) => ({ key, value: encodeSequence(next) })));
}

export const RAISE_RULES = {
  [CommandKind.CMD_RAISE]: {
    from: "admin",
    keys: "range",
    conflicts: "none",
    passesFence: true,
    grows: false,
    writes: writesNothing,
    check: checkRaise,
    readSet: (): string[] => [],
    decide: "unbatched",
  },
  [CommandKind.CMD_RAISE_SEQUENCES]: {
    from: "admin",
    keys: "entries",
    conflicts: "none",
    grows: true,
    writes: writesNothing,
    check: checkSequences,
    readSet: ({ entries }: Command): string[] => entries.map(({ key }) => prefixedLatin1(SEQUENCES, key)),
    decide: raiseSequences,
  },
} as const;
