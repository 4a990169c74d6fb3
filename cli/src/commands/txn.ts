/** `txn OPERATION...`: checks, reads and writes keys of any regions atomically. */
import type { TransactionResult } from "@rhea/client";
import { RheaError, keyText } from "@rhea/common";
import { jsonBytes } from "../output.js";
import { decodeBase64 } from "../base64.js";
import { printText, type CommandContext } from "./context.js";
import type { BytesOptions } from "./data.js";
import { durationMs } from "./duration.js";

export const TXN_OPERATIONS =
  "check KEY VALUE, absent KEY, version KEY VERSION, max-ttl KEY TIME, locked NAME TOKEN, range TOKEN, get KEY, put KEY VALUE, del KEY";

type Operation =
  | { readonly verb: "check" | "put"; readonly key: string; readonly value: Buffer }
  | { readonly verb: "version"; readonly key: string; readonly version: string }
  | { readonly verb: "locked"; readonly key: string; readonly fencingToken: number }
  | { readonly verb: "max-ttl"; readonly key: string; readonly ttlMs: number }
  | { readonly verb: "range"; readonly token: string }
  | { readonly verb: "absent" | "get" | "del"; readonly key: string };

function parseOperations(words: readonly string[], isBase64: boolean): Operation[] {
  const rest = [...words];
  const invalid = (why: string) => new RheaError("INVALID_ARGUMENT", `txn: ${why}: expected ${TXN_OPERATIONS}`);
  const take = (what: string): string => {
    const word = rest.shift();
    if (word === undefined) throw invalid(`the last operation has no ${what}`);
    return word;
  };
  const operations: Operation[] = [];
  for (let verb = rest.shift(); verb !== undefined; verb = rest.shift()) {
    if (verb === "check" || verb === "put") {
      const [key, text] = [take("key"), take("value")];
      operations.push({
        verb,
        key,
        value: isBase64 ? decodeBase64(text, `txn: the value of ${key}`) : Buffer.from(text),
      });
    } else if (verb === "locked") {
      const [key, token] = [take("name"), take("token")];
      if (!/^\d+$/.test(token)) throw invalid(`${JSON.stringify(token)} is not a fencing token`);
      operations.push({ verb, key, fencingToken: Number(token) });
    } else if (verb === "version") operations.push({ verb, key: take("key"), version: take("version") });
    else if (verb === "max-ttl")
      operations.push({ verb, key: take("key"), ttlMs: durationMs(take("time"), "txn: max-ttl") });
    else if (verb === "range") operations.push({ verb, token: take("token") });
    else if (verb === "absent" || verb === "get" || verb === "del") operations.push({ verb, key: take("key") });
    else throw invalid(`${JSON.stringify(verb)} is not an operation`);
  }
  return operations;
}

/** Prints `key TAB value` for each get, or only the key if it is absent. Throws OPERATION_REFUSED if a check fails. */
export async function txn(
  context: CommandContext,
  words: readonly string[],
  options: BytesOptions & { readonly ttl?: string; readonly keepTtl?: boolean; readonly withVersion?: boolean },
): Promise<void> {
  const isBase64 = options.base64 === true;
  const operations = parseOperations(words, isBase64);
  const ttlMs = options.ttl === undefined ? undefined : durationMs(options.ttl, "--ttl");
  const { keepTtl } = options;
  if (keepTtl === true && ttlMs !== undefined)
    throw new RheaError("INVALID_ARGUMENT", "txn: --keep-ttl and --ttl are mutually exclusive");
  if ((keepTtl !== undefined || ttlMs !== undefined) && !operations.some(({ verb }) => verb === "put"))
    throw new RheaError(
      "INVALID_ARGUMENT",
      `txn: ${ttlMs === undefined ? `--${keepTtl === true ? "" : "no-"}keep-ttl` : "--ttl"} is given, but there is no put`,
    );
  const transaction = (await context.client()).atomic();
  for (const operation of operations) {
    if (operation.verb === "range") {
      transaction.checkRange(operation.token);
      continue;
    }
    const { verb, key } = operation;
    if (verb === "put") transaction.put(key, operation.value, { ttlMs, keepTtl });
    else if (verb === "del") transaction.delete(key);
    else if (verb === "get") transaction.get(key);
    else if (verb === "version") transaction.check(key, { version: operation.version });
    else if (verb === "max-ttl") transaction.checkTtl(key, operation.ttlMs);
    else if (verb === "locked") transaction.checkLock(operation);
    else transaction.check(key, verb === "check" ? operation.value : undefined);
  }
  const result = await transaction.commit({ versions: options.withVersion });
  if (!result.ok) {
    const { failedCheck } = result;
    const which = failedCheck ? `: check ${failedCheck.index + 1}, of ${JSON.stringify(String(failedCheck.key))}` : "";
    throw new RheaError("OPERATION_REFUSED", `txn: a check failed, so nothing was written${which}`);
  }
  await printResult(context, operations, result, isBase64);
}

/** With versions, a get is `key TAB version TAB value`, and `key TAB version` follows for each put. */
function printResult(
  context: CommandContext,
  operations: readonly Operation[],
  { values, versions }: TransactionResult,
  isBase64: boolean,
): Promise<void> {
  const keysOf = (verb: "get" | "put"): string[] => operations.flatMap((one) => (one.verb === verb ? one.key : []));
  const gets = keysOf("get").map((key, at) => ({ key, version: versions?.gets[at], value: values[at] }));
  const puts = versions && keysOf("put").map((key, at) => ({ key, version: versions.puts[at] }));
  const line = ({ key, version, value }: { key: string; version: string | undefined; value?: Buffer | undefined }) => {
    const fields = [
      keyText(Buffer.from(key)),
      version,
      value && (isBase64 ? value.toString("base64") : keyText(value)),
    ];
    return `${fields.filter((field) => field !== undefined).join("\t")}\n`;
  };
  const shown = gets.map(({ key, version, value }) => ({
    key,
    ...(value === undefined ? { value: null } : jsonBytes("value", value, isBase64)),
    version,
  }));
  return printText(context, { values: shown, puts }, [...gets, ...(puts ?? [])].map(line).join(""));
}
