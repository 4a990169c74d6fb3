/** The rows of a scan's page. They stay packed, as the store has sent them, until a program reads them. */
import { EMPTY_BYTES, RheaError } from "@rhea/common";
import { rowEnd, rowKey, unpackRows, type GroupMember, type ReadResult } from "@rhea/proto";
import type { ExpiryGroups } from "../snapshots/expiry-groups.js";
import type { Entry } from "./scan-options.js";

export class PageRows {
  static readonly NONE = new PageRows(Buffer.from(EMPTY_BYTES), 0, []);
  readonly bytes: Buffer;
  readonly length: number;
  /** The rows that are in expiry groups. */
  readonly members: readonly GroupMember[];

  private constructor(bytes: Buffer, length: number, members: readonly GroupMember[]) {
    this.bytes = bytes;
    this.length = length;
    this.members = members;
  }

  static of({ packed }: ReadResult): PageRows {
    if (packed === null) throw new RheaError("INTERNAL", "a store has answered a scan without its packed rows");
    const { buffer, byteOffset, length } = packed.rows;
    return new PageRows(Buffer.from(buffer, byteOffset, length), packed.count, packed.members);
  }

  /** A view. Undefined without rows. */
  get lastKey(): Buffer | undefined {
    return this.length === 0 ? undefined : rowKey(this.bytes, this.take(this.length - 1).bytes.length);
  }

  /** Without the rows whose expiry groups count as expired. */
  visibleTo(groups: ExpiryGroups): PageRows {
    const hidden = new Set(this.members.filter((member) => !groups.isVisible(member)).map(({ index }) => index));
    if (hidden.size === 0) return this;
    const [kept, newIndexes] = [new Array<Buffer>(), new Map<number, number>()];
    for (let [index, at] = [0, 0]; index < this.length; index++, at = rowEnd(this.bytes, at))
      if (!hidden.has(index)) newIndexes.set(index, kept.push(this.bytes.subarray(at, rowEnd(this.bytes, at))) - 1);
    const members = this.members.flatMap((member) => {
      const index = newIndexes.get(member.index);
      return index === undefined ? [] : { ...member, index };
    });
    return new PageRows(Buffer.concat(kept), kept.length, members);
  }

  /** The first rows, up to the one that reaches a limit. */
  take(maxRows: number, maxBytes = Infinity): PageRows {
    if (this.length <= maxRows && this.bytes.length <= maxBytes) return this;
    let [count, end] = [0, 0];
    for (; count < Math.min(maxRows, this.length) && end < maxBytes; count++) end = rowEnd(this.bytes, end);
    const members = this.members.filter(({ index }) => index < count);
    return new PageRows(this.bytes.subarray(0, end), count, members);
  }

  /** Adds them to `into`. Those of a scan without values lack `value`, as the overloads of the public calls say. */
  entries(into: Entry[] = []): Entry[] {
    return unpackRows(this.bytes, into) as Entry[];
  }
}
