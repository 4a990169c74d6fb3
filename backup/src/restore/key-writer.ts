/**
 * Pipelines the writes of a restore, with a bound on those in flight. They may be applied in any order, so each key may
 * be written only once.
 */
import type { RheaClient } from "@rhea/client";
import { RheaError, fromLatin1 } from "@rhea/common";
import type { MaterializedRow } from "./materialize.js";

const COMMAND = { rows: 1_024, bytes: 1 << 20 };
/** The bytes match the largest window of a connection. */
const IN_FLIGHT = { commands: 1_024, bytes: 4 << 20 };
/** Makes small rows count for the memory and work that they take. */
const ROW_OVERHEAD = 128;

const sizeOf = ({ key, value }: MaterializedRow): number => key.length + value.length + ROW_OVERHEAD;

function* commandsOf(rows: readonly MaterializedRow[]): Generator<readonly MaterializedRow[]> {
  let [start, bytes] = [0, 0];
  for (const [index, row] of rows.entries()) {
    bytes += sizeOf(row);
    if (index + 1 < rows.length && index + 1 - start < COMMAND.rows && bytes < COMMAND.bytes) continue;
    yield rows.slice(start, index + 1);
    [start, bytes] = [index + 1, 0];
  }
}

/** A command has one TTL. */
function* commandsByTtl(rows: readonly MaterializedRow[]): Generator<[number | undefined, readonly MaterializedRow[]]> {
  for (const [ttlMs, group] of Map.groupBy(rows, (row) => row.ttlMs))
    for (const part of commandsOf(group)) yield [ttlMs, part];
}

/**
 * A method resolves once its writes are sent, and throws if an earlier write has failed. Await each call before the
 * next.
 */
export class KeyWriter {
  /** How many keys `putIfAbsent` found with a value. */
  presentCount = 0;
  readonly #client: RheaClient;
  #commands = 0;
  #bytes = 0;
  #error: RheaError | undefined;
  #wake: (() => void) | undefined;

  constructor(client: RheaClient) {
    this.#client = client;
  }

  async put(rows: readonly MaterializedRow[]): Promise<void> {
    for (const [ttlMs, part] of commandsByTtl(rows)) {
      const entries = part.map(({ key, value }) => ({ key: fromLatin1(key), value }));
      const only = entries.length === 1 ? entries[0] : undefined;
      const write = only ? this.#client.put(only.key, only.value, { ttlMs }) : this.#client.putAll(entries, { ttlMs });
      await this.#track(part, write);
    }
  }

  async putIfAbsent(rows: readonly MaterializedRow[]): Promise<void> {
    for (const [ttlMs, part] of commandsByTtl(rows)) await this.#track(part, this.#addAll(part, ttlMs));
  }

  /** Adds the rows together, or one by one if any of them exists. */
  async #addAll(rows: readonly MaterializedRow[], ttlMs: number | undefined): Promise<void> {
    const entries = rows.map(({ key, value }) => ({ key: fromLatin1(key), expect: undefined, update: value }));
    if (entries.length > 1 && (await this.#client.compareAndPutAll(entries, { ttlMs }))) return;
    const found = await Promise.all(entries.map(({ key, update }) => this.#client.putIfAbsent(key, update, { ttlMs })));
    this.presentCount += found.filter((previous) => previous !== undefined).length;
  }

  async delete(rows: readonly MaterializedRow[]): Promise<void> {
    for (const part of commandsOf(rows))
      await this.#track(part, this.#client.deleteAll(part.map(({ key }) => fromLatin1(key))));
  }

  /** Resolves when every write has succeeded. */
  async drain(): Promise<void> {
    while (this.#commands > 0) await this.#nextResult();
    if (this.#error !== undefined) throw this.#error;
  }

  async #track(rows: readonly MaterializedRow[], write: Promise<void>): Promise<void> {
    const bytes = rows.reduce((sum, row) => sum + sizeOf(row), 0);
    this.#commands++;
    this.#bytes += bytes;
    const settle = (): void => {
      this.#commands--;
      this.#bytes -= bytes;
      this.#wake?.();
    };
    void write.then(settle, (thrown: unknown) => {
      this.#error ??= RheaError.from(thrown);
      settle();
    });
    while (this.#commands >= IN_FLIGHT.commands || this.#bytes >= IN_FLIGHT.bytes) await this.#nextResult();
    if (this.#error !== undefined) throw this.#error;
  }

  #nextResult(): Promise<void> {
    return new Promise((resolve) => {
      this.#wake = resolve;
    });
  }
}
