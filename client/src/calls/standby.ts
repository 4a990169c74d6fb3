/** The calls with which a backup agent fences its cluster and mirrors rows into it (docs/internals/standby.md). */
import {
  EMPTY_BYTES,
  decodeRowBlock,
  encodeRowBlock,
  fromLatin1,
  intersection,
  toLatin1,
  type KeyRange,
} from "@rhea/common";
import {
  userKeyOf,
  CommandKind,
  Fence,
  Mirror,
  PdMethods,
  ReadKind,
  STANDBY_GATE,
  keyspaceOfKey,
  toBytes,
  type FenceInit,
  type HeldLock,
  type KvResult,
  type ReadInit,
  type StandbyCalls,
  type StoredRow,
} from "@rhea/proto";
import type { PdClient } from "../admin/pd-client.js";
import type { CallOptions } from "../options.js";
import type { Route } from "../routing/route.js";
import type { Operation } from "../sending/operation.js";
import { commandResult, encodeCommand, readResult, send, type CallContext } from "./call-context.js";
import { fanOut, type FanOutWork, type PartFailure, type Piece } from "./fan-out.js";

/** A call to PD waits for about a second. */
const PLACEMENT_ATTEMPTS = 60;

const clip = (_: KeyRange, start: string, end: string): KeyRange => ({ start, end });

function throwFirst([failure]: readonly PartFailure<Piece>[]): void {
  if (failure !== undefined) throw failure.error;
}

function pageRead(rowKind: string, start: string, end: string): ReadInit {
  return { kind: ReadKind.READ_ROWS, rowKind, key: fromLatin1(start), endKey: fromLatin1(end) };
}

/** `next` is where the region's following page starts, if it has one. */
function decodePage(result: KvResult): { rows: StoredRow[]; next: string | undefined } {
  const { value, lastKey } = readResult(result);
  const rows = [...decodeRowBlock(value ?? EMPTY_BYTES)].filter((row) => row.kind === "put");
  return { rows, next: lastKey === null ? undefined : `${toLatin1(lastKey)}\0` };
}

export class RoutedStandbyCalls implements StandbyCalls {
  readonly #ctx: CallContext;
  readonly #pd: PdClient;

  constructor(ctx: CallContext, pd: PdClient) {
    this.#ctx = ctx;
    this.#pd = pd;
  }

  async clusterId(options: CallOptions): Promise<number> {
    const { header } = this.#pd;
    return header.clusterId || (await this.#pd.call(PdMethods.ClusterInfo, {}, this.#withTimeout(options))).clusterId;
  }

  async takeLocks(locks: readonly HeldLock[]): Promise<void> {
    const take = ({ key, ...lock }: HeldLock) => {
      const encode = (operation: Operation): void =>
        encodeCommand(this.#ctx, operation, { kind: CommandKind.CMD_LOCK, key: fromLatin1(key), lock });
      return send(this.#ctx, { name: "takeLocks", routeKey: key, encode, decode: commandResult }, {});
    };
    await Promise.all(locks.map(take));
  }

  async closeGate(generation: number, options: CallOptions & { readonly force?: boolean }): Promise<number> {
    const request = { header: this.#pd.header, backup: STANDBY_GATE, generation, force: options.force };
    return (await this.#pd.call(PdMethods.SetRestore, request, this.#withTimeout(options))).timestampsEndMs;
  }

  async openGate(generation: number, options: CallOptions & { readonly isDrill?: boolean }): Promise<void> {
    const request = { header: this.#pd.header, backup: STANDBY_GATE, generation, end: true, isDrill: options.isDrill };
    await this.#pd.call(PdMethods.SetRestore, request, this.#withTimeout(options));
  }

  async confirmPrimary(hasStandby: boolean, options: CallOptions): Promise<void> {
    await this.#pd.call(PdMethods.SetRestore, { header: this.#pd.header, hasStandby }, this.#withTimeout(options));
  }

  async fences(range: KeyRange, options: CallOptions): Promise<Fence[]> {
    const fences: Fence[] = [];
    const work: FanOutWork<KeyRange> = {
      name: "fences",
      clip,
      read: ([part]) => ({ kind: ReadKind.READ_FENCE, key: fromLatin1(part?.start ?? "") }),
      onResponse: (_, result) => void fences.push(Fence.decode(readResult(result).value ?? EMPTY_BYTES)),
    };
    throwFirst(await fanOut(this.#ctx, [range], work, options));
    return fences;
  }

  async setFences(range: KeyRange, fence: FenceInit, options: CallOptions): Promise<void> {
    const work: FanOutWork<KeyRange> = {
      name: "setFences",
      clip,
      command: ([part]) => ({
        kind: CommandKind.CMD_FENCE,
        key: fromLatin1(part?.start ?? ""),
        endKey: fromLatin1(part?.end ?? ""),
        value: toBytes(Fence, fence),
      }),
      onResponse: (_, result) => void commandResult(result),
    };
    throwFirst(await fanOut(this.#ctx, [range], work, options));
  }

  async *rows(rowKind: string, range: KeyRange, options: CallOptions): AsyncGenerator<StoredRow[]> {
    const readFor = ({ routeKey }: Operation, route: Route): ReadInit =>
      pageRead(rowKind, routeKey, intersection(range, route).end);
    const decode = (result: KvResult, { route }: Operation): { rows: StoredRow[]; next: string } => {
      const { rows, next = route?.end ?? "" } = decodePage(result);
      return { rows, next };
    };
    let routeKey = range.start;
    do {
      const { rows, next } = await send(this.#ctx, { name: "rows", routeKey, readFor, decode }, options);
      yield rows;
      routeKey = next;
    } while (routeKey !== "" && (range.end === "" || routeKey < range.end));
  }

  async allRows(
    rowKind: string,
    range: KeyRange,
    options: CallOptions & { readonly expiredOnly?: boolean },
  ): Promise<StoredRow[]> {
    const [pages, unread] = [new Array<StoredRow[]>(), [range]];
    const work: FanOutWork<KeyRange> = {
      name: "rows",
      clip,
      maxPieces: 1,
      read: ([{ start, end } = range]) => ({ ...pageRead(rowKind, start, end), expiredOnly: options.expiredOnly }),
      onResponse([{ end } = range], result) {
        const { rows, next } = decodePage(result);
        pages.push(rows);
        if (next !== undefined && next !== end) unread.push({ start: next, end });
      },
    };
    while (unread.length > 0) throwFirst(await fanOut(this.#ctx, unread.splice(0), work, options));
    return pages.flat().sort((a, b) => (a.key < b.key ? -1 : 1));
  }

  async mirror(rows: readonly StoredRow[], header: Omit<Mirror, "block">, options: CallOptions): Promise<void> {
    let pieces = rows.map((row) => ({ start: userKeyOf(row.key), row }));
    const work: FanOutWork<(typeof pieces)[number]> = {
      name: "mirror",
      command: (part) => ({
        kind: CommandKind.CMD_MIRROR,
        key: fromLatin1(part[0]?.start ?? ""),
        endKey: fromLatin1(`${part.at(-1)?.start ?? ""}\0`),
        value: toBytes(Mirror, { ...header, block: encodeRowBlock(part.map(({ row }) => row)) }),
      }),
      onResponse: (_, result) => void commandResult(result),
    };
    for (let attempt = 1; pieces.length > 0; attempt++) {
      const failures = await fanOut(this.#ctx, pieces, work, options);
      throwFirst(failures.filter(({ error }) => error.code !== "NOT_FOUND" || attempt === PLACEMENT_ATTEMPTS));
      const unplaced = new Set(failures.flatMap((failure) => failure.pieces));
      pieces = pieces.filter((piece) => unplaced.has(piece));
      const place = (name: string) =>
        this.#pd.call(PdMethods.PlaceKeyspace, { header: this.#pd.header, name }, this.#withTimeout(options));
      await Promise.all([...new Set(pieces.map(({ start }) => keyspaceOfKey(start)))].map(place));
    }
  }

  #withTimeout({ signal, timeoutMs = this.#ctx.options.timeoutMs }: CallOptions) {
    return { signal, timeoutMs };
  }
}
