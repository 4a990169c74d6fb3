/**
 * Decodes a command in a raft log entry the way the feature level that accepted it did.
 *
 * Every replica must decode an entry alike, whatever its build. Fields that are newer than the entry's level are
 * therefore skipped, as a build of that level would skip them.
 */
import { Command } from "../../gen/rhea.js";
import { Reader } from "../wire.js";

/**
 * The highest field numbers that are known below a feature level: of a command, and of any message in one. The first
 * matching row applies, so they are in ascending order. Rows of released levels must not change.
 */
const KNOWN_FIELDS = [
  { below: 4, command: 16, inner: 3 },
  { below: 5, command: 17, inner: 5 },
  { below: 8, command: 18, inner: 5 },
  { below: 9, command: 20, inner: 6 },
  { below: 10, command: 20, inner: Infinity },
  { below: 12, command: 25, inner: Infinity },
  { below: 13, command: 40, inner: Infinity },
  { below: 14, command: 42, inner: Infinity },
] as const;
type KnownFields = (typeof KNOWN_FIELDS)[number];
/** `Command.txn`, which has more fields at level 8 than the other messages. */
const TXN_STEP = { field: 20, inner: 8 };
/** A field number that protobuf reserves, so every decoder skips it. */
const UNUSED_FIELD = 19_000;

/** Skips the fields that an earlier level skipped. */
class EarlierReader extends Reader {
  readonly #known: KnownFields;
  #depth = 0;
  #isInStep = false;

  constructor(bytes: Uint8Array, known: KnownFields) {
    super(bytes);
    this.#known = known;
  }

  override enter(): number {
    this.#depth++;
    return super.enter();
  }

  override leave(len: number): void {
    this.#depth--;
    super.leave(len);
  }

  override tag(): number {
    const tag = super.tag();
    if (this.#depth === 0) this.#isInStep = tag >>> 3 === TXN_STEP.field;
    const { command, inner } = this.#known;
    const known = this.#depth === 0 ? command : Math.max(inner, this.#isInStep ? TXN_STEP.inner : 0);
    const wireType = tag & 7;
    // Group tags (wire types 3 and 4) keep their numbers, which must match at both ends. No field is a group, so they
    // are skipped anyway.
    return tag >>> 3 <= known || wireType === 3 || wireType === 4 ? tag : UNUSED_FIELD * 8 + wireType;
  }
}

/**
 * An older leader did not validate newer fields, so malformed bytes in them must not stop the replicas that know those
 * fields. `featureLevel`: of the entry. Throws for malformed bytes.
 */
export function decodeLoggedCommand(bytes: Uint8Array, featureLevel: number): Command {
  const known = KNOWN_FIELDS.find(({ below }) => featureLevel < below);
  return Command.decode(known === undefined ? bytes : (new EarlierReader(bytes, known) as unknown as Uint8Array));
}
