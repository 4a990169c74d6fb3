/** `import --atomic`: shows what the records would change, checks the rules, and writes them in one transaction. */
import type { RheaClient, VersionedEntry } from "@rhea/client";
import { RheaError, bytesText, quoteKey, toLatin1 } from "@rhea/common";
import { TRANSACTION_LIMITS } from "@rhea/proto";
import { printText, requireConfirmation, type CommandContext } from "../commands/context.js";
import { write } from "../output.js";
import { changeLines, changeRecord } from "../preview/change-lines.js";
import { policyRefusal } from "../preview/refusals.js";
import { withoutSecrets } from "../preview/secrets.js";
import type { ImportRecord } from "./record.js";

type KeyRecord = Extract<ImportRecord, { kind: "key" }>;

interface Options {
  readonly isIfAbsent: boolean;
  readonly isDryRun: boolean;
  /** Whether to ask for confirmation. */
  readonly isAsking: boolean;
}

interface Planned extends KeyRecord {
  readonly current: VersionedEntry | undefined;
  readonly isWritten: boolean;
}

function noteOf({ ttlMs, current }: Planned): string | undefined {
  if (ttlMs !== undefined) return `expires in ${ttlMs}ms`;
  return current?.ttlMs === undefined ? undefined : "no longer expires";
}

export class AtomicImport {
  readonly #options: Options;
  /** By key, in Latin-1. */
  readonly #records = new Map<string, KeyRecord>();
  #bytes = 0;
  /** Set once the records exceed a transaction. Later ones are dropped. */
  #isTooLarge = false;

  constructor(options: Options) {
    this.#options = options;
  }

  get isEmpty(): boolean {
    return this.#records.size === 0;
  }

  /** Throws INVALID_ARGUMENT for a sequence. */
  add(record: ImportRecord): void {
    if (record.kind === "sequence")
      throw new RheaError("INVALID_ARGUMENT", "a transaction cannot advance a sequence: export with --no-sequences");
    const id = toLatin1(record.key);
    const earlier = this.#records.get(id);
    if (this.#isTooLarge || (earlier !== undefined && this.#options.isIfAbsent)) return;
    this.#records.set(id, record);
    this.#bytes += record.value.length + (earlier === undefined ? id.length : -earlier.value.length);
    this.#isTooLarge = this.#records.size > TRANSACTION_LIMITS.keys || this.#bytes > TRANSACTION_LIMITS.requestBytes;
  }

  /** Writes nothing if it throws, unless the error says that the transaction may have been applied. */
  async finish(context: CommandContext, client: RheaClient): Promise<void> {
    const { isDryRun, isAsking } = this.#options;
    const planned = await this.#plan(client);
    const written = planned.filter(({ isWritten }) => isWritten);
    const changes = written.map((each) => ({
      key: each.key,
      before: each.current?.value,
      after: each.value,
      note: noteOf(each),
    }));
    const [shown, refusal] = await Promise.all([withoutSecrets(client, changes), policyRefusal(client, changes)]);
    const [isApplied, { cli, output }] = [written.length > 0 && !isDryRun, context];
    const preview = shown.flatMap(changeLines).map((line) => `${line}\n`);
    if (output === "table" || (isApplied && isAsking))
      await write(output === "table" ? cli.stdout : cli.stderr, preview.join(""));
    if (refusal !== undefined) throw refusal;
    const what = `${written.length} ${written.length === 1 ? "key" : "keys"}`;
    if (isApplied) {
      if (isAsking) await requireConfirmation(cli, `Type yes to write ${what}: `, "yes");
      await commit(client, planned);
    }
    const unchanged = planned.length - written.length;
    const records = shown.map((change, at) => ({ ...changeRecord(change), ttlMs: written[at]?.ttlMs }));
    const summary = `${isDryRun ? "would write" : "wrote"} ${what} in one transaction, ${unchanged} unchanged\n`;
    await printText(context, { applied: isApplied, unchanged, changes: records }, summary);
  }

  #plan(client: RheaClient): Promise<Planned[]> {
    if (this.#isTooLarge) {
      const limit = `${TRANSACTION_LIMITS.keys} keys and ${bytesText(TRANSACTION_LIMITS.requestBytes)}`;
      throw new RheaError("BATCH_TOO_LARGE", `import: nothing was written, because --atomic takes at most ${limit}`);
    }
    const sorted = [...this.#records.values()].sort((a, b) => a.key.compare(b.key));
    return Promise.all(
      sorted.map(async (record) => {
        const current = await client.getEntry(record.key);
        const isSame = current?.value.equals(record.value) === true && (current.ttlMs ?? record.ttlMs) === undefined;
        return { ...record, current, isWritten: current === undefined || !(isSame || this.#options.isIfAbsent) };
      }),
    );
  }
}

/** Also checks the keys that stay, so that all keys of the input have its values at one instant. */
async function commit(client: RheaClient, planned: readonly Planned[]): Promise<void> {
  const transaction = client.atomic();
  for (const { key, value, ttlMs = Infinity, current, isWritten } of planned) {
    transaction.check(key, current && { version: current.version });
    if (isWritten) transaction.put(key, value, { ttlMs });
  }
  const { ok, failedCheck } = await transaction.commit();
  if (ok) return;
  const subject = failedCheck === undefined ? "a key" : `key ${quoteKey(failedCheck.key)}`;
  const why = `${subject} has changed since the difference was shown: run the import again`;
  throw new RheaError("CONDITION_FAILED", `import: nothing was written, because ${why}`);
}
