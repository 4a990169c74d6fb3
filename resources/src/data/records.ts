/**
 * The ownership records, which are JSON values in the same store as the data and change in the same transaction:
 *
 *     .rheadata/PREFIX@NAME   an object's inventory: what it applied last
 *     .rheadata/DIRECTORY/    the owner of each key directly in that directory
 *
 * Two objects that declare one key meet in its directory's record, whatever their prefixes. The records mirror the
 * data's paths, so they can be granted by prefix, yet applications that scan their own prefix never see them.
 */
import { RheaError } from "@rhea/common";
import { RECORD_PREFIX } from "@rhea/proto";

/** Any other manager may take over an object from this one. The text is stored in records, so it must not change. */
export const CLI_MANAGER = "rheactl";

/** Identifies a RheaData within a store. */
export interface DataRef {
  readonly name: string;
  readonly prefix: string;
}

/** A digest of each part of a policy that is asked for. */
export type PolicyDigests = Readonly<Partial<Record<"history" | "rules" | "protection", string>>>;

export interface Inventory {
  /**
   * Rises with every transaction. The inventory outlives its object, so a check against an old one never passes again.
   */
  readonly sequence: number;
  /** Who applies the object, worded to follow "managed by". Empty once it is deleted. */
  readonly manager: string;
  readonly generation: number;
  readonly salt: string;
  /** Salted hash of all declared keys and values. It distinguishes a changed source from drift. */
  readonly digest: string;
  /** Without the prefix, so that even a forged record cannot make its object prune outside it. */
  readonly keys: readonly string[];
  /** Those of `keys` that came from Secrets. */
  readonly secretKeys: readonly string[];
  /**
   * Absent until the object first asks for a policy. It then stays, even if empty, because a restore can bring a
   * removed policy back.
   */
  readonly policy?: PolicyDigests;
}

/** One object's entry in a directory's record. */
export interface Claim extends DataRef {
  readonly manager: string;
  /** Without the directory. */
  readonly keys: readonly string[];
}

/**
 * The prefix of the records that describe only keys under `prefix`. Undefined if it ends within an `@NAME`, which could
 * select the inventory of a shorter prefix.
 */
export function recordPrefixOf(prefix: string): string | undefined {
  return /@[^/]*$/.test(prefix) ? undefined : RECORD_PREFIX + prefix;
}

/** Splits a key after its last slash, and returns the key of that directory's record and the rest. */
export function claimPath(key: string): { readonly record: string; readonly leaf: string } {
  const end = key.lastIndexOf("/") + 1;
  return { record: RECORD_PREFIX + key.slice(0, end), leaf: key.slice(end) };
}

/**
 * `plan.ts` compares the result with the stored bytes. Another encoding or field order would make every object look
 * changed, and overwrite even the drift that should only be reported.
 */
export function encodeRecord(record: Inventory | readonly Claim[]): Buffer {
  return Buffer.from(JSON.stringify(record));
}

type Fields = Readonly<Record<string, unknown>> | null;
const areTexts = (list: unknown) => Array.isArray(list) && list.every((each) => typeof each === "string");

const isInventory = (value: Fields) =>
  value !== null &&
  [value["sequence"], value["generation"]].every(Number.isSafeInteger) &&
  [[value["manager"], value["salt"], value["digest"]], value["keys"], value["secretKeys"]].every(areTexts);

const isClaim = (value: Fields) =>
  value !== null && [[value["name"], value["prefix"], value["manager"]], value["keys"]].every(areTexts);

/** Throws OPERATION_REFUSED if something else was written to the key. */
export function decodeInventory(key: string, bytes: Buffer | undefined): Inventory | undefined {
  return bytes && (decode(key, bytes, isInventory) as Inventory);
}

/** Throws OPERATION_REFUSED if something else was written to the key. */
export function decodeClaims(key: string, bytes: Buffer | undefined): readonly Claim[] {
  if (bytes === undefined) return [];
  return decode(key, bytes, (value) => Array.isArray(value) && value.every(isClaim)) as Claim[];
}

function decode(key: string, bytes: Buffer, isValid: (value: Fields) => boolean): unknown {
  try {
    const value = JSON.parse(bytes.toString()) as Fields;
    if (isValid(value)) return value;
  } catch {
    // Reported below, because the parser's message would quote the value.
  }
  throw new RheaError("OPERATION_REFUSED", `key ${JSON.stringify(key)} holds no valid ownership record: delete it`);
}
