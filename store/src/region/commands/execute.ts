/**
 * CMD_EXECUTE: runs a stored procedure at apply, on every replica (docs/internals/procedures.md). The sandbox does not
 * guarantee determinism: a procedure that escapes it can make replicas diverge.
 */
import { EMPTY_BYTES, RheaError, prefixedLatin1 } from "@rhea/common";
import { PROCEDURE_LIMITS, callProblem, type Command } from "@rhea/proto";
import { DATA } from "../../format/keys.js";
import { runProcedure, type Row } from "../../procedures/run.js";
import { checkEntries } from "./checks.js";
import { keepsTtls, type ApplyContext, type Change, type Decision, type View } from "./decision.js";
import { computeOf } from "./writes.js";

/**
 * A step takes about as long as copying this many bytes. The product counts against the entry's read limit, which
 * decides whether later commands take effect, so changing it needs a feature level.
 */
const STEP_BYTES = 16;

const readSet = ({ entries }: Command): string[] => entries.map(({ key }) => prefixedLatin1(DATA, key));

function check(command: Command): void {
  const { procedure, entries, value } = command;
  const problem =
    procedure === null ? "no procedure is named" : callProblem(procedure, entries.length, value ?? EMPTY_BYTES);
  if (problem !== undefined) throw new RheaError("INVALID_ARGUMENT", `execute: ${problem}`);
  checkEntries(command, "execute");
}

/** Sessions keep results, so the wording is replicated state: changing it takes a feature level. */
function failed({ procedure }: Command, why: string, copiedBytes: number): Decision {
  const message = `procedure ${procedure?.name ?? ""}@${procedure?.version ?? 0}: ${why}`;
  return { result: { error: { code: "PROCEDURE_FAILED", message } }, changes: [], copiedBytes };
}

export function valuesTooLarge(command: Command, readBytes: number): Decision {
  return failed(command, `the values of its keys have more than ${PROCEDURE_LIMITS.valueBytes} bytes`, readBytes);
}

function decide(view: View, command: Command, context: ApplyContext): Decision {
  const { timestamp, procedures, expiryOf } = context;
  const { procedure } = command;
  const code = procedures?.find(({ name, version }) => name === procedure?.name && version === procedure.version)?.code;
  // A correct leader never writes such an entry.
  if (code === undefined) return failed(command, "its entry has no code for it", 0);
  const keys = readSet(command);
  // Read all values before running the procedure. A damaged value must stop this replica, and never reach the
  // procedure's `catch`.
  const values = new Map<string, Buffer | undefined>();
  let readBytes = 0;
  for (const key of new Set(keys.toSorted())) {
    const value = view(key);
    values.set(key, value);
    if ((readBytes += value?.length ?? 0) > PROCEDURE_LIMITS.valueBytes) return valuesTooLarge(command, readBytes);
  }
  const rows = keys.map((key): Row => ({ key: key.slice(DATA.length), value: values.get(key) }));
  const outcome = runProcedure(code, rows, command.value ?? EMPTY_BYTES, keepsTtls(context));
  const workBytes = readBytes + Math.ceil(outcome.steps * STEP_BYTES);
  if (outcome.kind === "failed") return failed(command, outcome.why, workBytes);
  const changes = outcome.writes.map(({ value, ttlMs, ...row }): Change => {
    const key = DATA + row.key;
    if (ttlMs !== undefined) return { key, value, expiresAt: ttlMs === Infinity ? undefined : timestamp + ttlMs };
    const expiresAt = keepsTtls(context) ? expiryOf?.(key) : undefined;
    return expiresAt === undefined ? { key, value } : { key, value, expiresAt, isExpiryKept: true };
  });
  const copiedBytes = changes.reduce((sum, { value }) => sum + (value?.length ?? 0), workBytes);
  return { result: { applied: true, value: outcome.result ?? null }, changes, copiedBytes };
}

/** The rule for CMD_EXECUTE in `table.ts`. */
export const EXECUTE_RULE = {
  from: "client",
  keys: "entries",
  conflicts: "values",
  grows: true,
  viewedBytes: PROCEDURE_LIMITS.valueBytes,
  writes: ({ entries }: Command) => entries.map(computeOf),
  check,
  readSet,
  decide,
} as const;
