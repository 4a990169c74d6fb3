/**
 * A region's idempotency keys in the form of each feature level. It has the older form only until it applies an entry
 * of the newer level.
 */
import type { KeyRange } from "@rhea/common";
import { rulesAt, type Command } from "@rhea/proto";
import type { SessionRecord } from "../format/session-record.js";
import { ClaimedKeys } from "./claimed-keys.js";
import { IdempotencyKeys } from "./idempotency-keys.js";
import type { Origin, SessionLookup, SessionTable } from "./session-table.js";

/** These stand before the ids of the stored records, and make them longer than any client's id. */
const PREFIX = { claimed: "idempotency-keys:", current: "idempotency-keys/" } as const;

type Records = ReturnType<SessionTable["takeDirty"]>;

export class RegionKeys {
  // Each is undefined until the region sees a key, so that other regions pay nothing.
  #current: IdempotencyKeys | undefined;
  #claimed: ClaimedKeys | undefined;
  /** Records of `#claimed` that are still to be deleted. */
  #moved: Records | undefined;

  /** The estimated memory of both forms. */
  get bytes(): number {
    return (this.#current?.bytes ?? 0) + (this.#claimed?.bytes ?? 0);
  }

  /** See {@link IdempotencyKeys.idleSince}. The older form is always due, so that an entry converts it. */
  get idleSince(): number {
    return this.#claimed === undefined ? (this.#current?.idleSince ?? Infinity) : -Infinity;
  }

  lookup(command: Command, user: number): SessionLookup {
    const known = this.#current?.lookup(command, user) ?? { kind: "new" };
    return known.kind === "new" ? (this.#claimed?.lookup(command, user) ?? known) : known;
  }

  record(command: Command, result: Uint8Array, origin: Origin, timestamp: number): boolean {
    if (!rulesAt(origin.featureLevel).routesIdempotencyKeys)
      return (this.#claimed ??= new ClaimedKeys()).record(command, result, origin, timestamp);
    return (this.#current ??= new IdempotencyKeys()).record(command, result, origin.user, timestamp);
  }

  /** Call it before an entry of this level is applied. */
  migrate(featureLevel: number, timestamp: number): void {
    if (this.#claimed === undefined || !rulesAt(featureLevel).routesIdempotencyKeys) return;
    const deleted = this.#claimed.moveTo((this.#current ??= new IdempotencyKeys()), timestamp);
    this.#moved = new Map([...(this.#moved ?? []), ...deleted]);
    this.#claimed = undefined;
  }

  /** See {@link IdempotencyKeys.refuseBefore}. */
  refuseBefore(date: number, timestamp: number): void {
    (this.#current ??= new IdempotencyKeys()).refuseBefore(date, timestamp);
  }

  /** See {@link IdempotencyKeys.expire}. */
  expire(timestamp: number, maxBytes?: number): void {
    this.#current?.expire(timestamp, maxBytes);
  }

  /** See {@link SessionTable.expire}. */
  expireClaimed(idleMs: number, timestamp: number, issuedBefore = Infinity): void {
    this.#claimed?.expire(idleMs, timestamp, issuedBefore);
  }

  /** Adds the keys of a merged neighbour. `shiftMs` converts its clock to this region's. */
  absorb(other: RegionKeys, shiftMs: number): void {
    if (other.#claimed !== undefined) (this.#claimed ??= new ClaimedKeys()).absorb(other.#claimed, shiftMs);
    if (other.#current !== undefined) (this.#current ??= new IdempotencyKeys()).absorb(other.#current, shiftMs);
  }

  /** See {@link IdempotencyKeys.split}. Each child gets a copy of the older form. */
  split(own: KeyRange, children: readonly KeyRange[]): RegionKeys[] {
    const tables = this.#current?.split(own, children);
    return children.map((_, at) => {
      const child = new RegionKeys();
      child.#current = tables?.[at];
      child.#claimed = this.#claimed?.copy();
      return child;
    });
  }

  /** Every record of the copy still has to be stored. */
  copy(): RegionKeys {
    const copy = new RegionKeys();
    copy.#claimed = this.#claimed?.copy();
    if (this.#current !== undefined) (copy.#current = new IdempotencyKeys()).absorb(this.#current, 0);
    return copy;
  }

  /** Adds the changed records to `records`, under their ids for {@link RegionKeys.load}. */
  takeDirty(records: Records): void {
    for (const changed of [this.#moved, this.#claimed?.takeDirty()])
      for (const [id, encode] of changed ?? []) records.set(PREFIX.claimed + id, encode);
    this.#moved = undefined;
    this.#current?.takeDirty((id, encode) => records.set(PREFIX.current + id, encode));
  }

  /** Returns false if the record is not one of idempotency keys. */
  load(id: string, record: SessionRecord): boolean {
    if (id.startsWith(PREFIX.claimed))
      (this.#claimed ??= new ClaimedKeys()).load(id.slice(PREFIX.claimed.length), record);
    else if (id.startsWith(PREFIX.current))
      (this.#current ??= new IdempotencyKeys()).load(id.slice(PREFIX.current.length), record);
    else return false;
    return true;
  }
}
