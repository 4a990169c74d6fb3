/** Decodes a command in a raft log entry the way the feature level that accepted it did. */
import { Command } from "../gen/rhea.js";
import { Reader } from "./wire.js";

/** The highest field numbers that a feature level knows: of a command, and of any message in one. */
const LEVEL_3_FIELDS = { command: 16, inner: 3 };
const LEVEL_4_FIELDS = { command: 17, inner: 5 };
const LEVEL_7_FIELDS = { command: 18, inner: 5 };
const LEVEL_8_FIELDS = { command: 20, inner: 6 };
/** `Command.txn`, which has more fields at level 8 than the other messages. */
const TXN_STEP = { field: 20, inner: 8 };
/** A field number that protobuf reserves, so every decoder skips it. */
const UNUSED_FIELD = 19_000;

/** Skips the fields that an earlier level skipped. */
class EarlierReader extends Reader {
  readonly #known: typeof LEVEL_3_FIELDS;
  #depth = 0;
  #isInStep = false;

  constructor(bytes: Uint8Array, featureLevel: number) {
    super(bytes);
    if (featureLevel > 7) this.#known = LEVEL_8_FIELDS;
    else this.#known = featureLevel > 4 ? LEVEL_7_FIELDS : featureLevel > 3 ? LEVEL_4_FIELDS : LEVEL_3_FIELDS;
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
    const known = this.#depth === 0 ? this.#known.command : (this.#isInStep ? TXN_STEP : this.#known).inner;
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
  return Command.decode(featureLevel > 8 ? bytes : (new EarlierReader(bytes, featureLevel) as unknown as Uint8Array));
}
