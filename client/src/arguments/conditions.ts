/** The names under which other stores take a condition on a write. Ignoring one would write unconditionally. */
import { isVersion } from "../version.js";
import type { UnsupportedOption } from "./shape.js";

const VERSION_ADVICE = "pass the version from getEntry to put, delete or atomic().check, as { version }";
const LOCK_ADVICE = "use atomic().checkLock(lock)";
const EXISTENCE_ADVICE = "use putIfAbsent for a new key, or put with the version from getEntry for an existing one";

/** Names that may also just describe a record, such as one that was read from another store. */
const RECORD_FIELDS: readonly UnsupportedOption[] = [
  { names: "version", advice: VERSION_ADVICE, when: () => true, includesNullish: true },
  { names: "modifyIndex versionstamp resourceVersion rev modRevision createRevision", advice: VERSION_ADVICE },
  // A watch event may be passed on as an operation.
  { names: "revision", advice: VERSION_ADVICE, when: (_, { kind }) => !/^(?:put|delete|expire)$/.test(String(kind)) },
];

/** The conditions that do not name a value. */
export const STATE_CONDITIONS: readonly UnsupportedOption[] = [
  ...RECORD_FIELDS,
  {
    names:
      "cas casIndex casToken prevIndex ifVersion expectVersion expectedVersion prevVersion matchVersion " +
      "ifRevision expectRevision expectedRevision " +
      "prevRevision ifMatch ifNoneMatch ifUnmodifiedSince ifGenerationMatch ifSeqNo",
    advice: VERSION_ADVICE,
  },
  { names: "fencingToken fenceToken lockToken ifLock checkLock", advice: LOCK_ADVICE },
  { names: "prevExist prevExists", advice: EXISTENCE_ADVICE, when: () => true },
  { names: "xx ifExists ifPresent mustExist onlyIfExists", advice: EXISTENCE_ADVICE },
  { names: "if onlyIf precondition preconditions conditionExpression", advice: "use atomic().check" },
];

const VALUE_CONDITION: UnsupportedOption = {
  names: "expect expected expectValue expectedValue prevValue ifValue ifEq ifEquals",
  advice: "pass the expected value to compareAndPut",
};

const IF_ABSENT: readonly UnsupportedOption[] = [
  { names: "nx ifAbsent ifNotExists onlyIfAbsent mustNotExist createOnly noOverwrite", advice: "use putIfAbsent" },
  { names: "overwrite", advice: "use putIfAbsent", when: (value) => value === false },
];

/** For list entries. */
export const ENTRY_CONDITIONS: readonly UnsupportedOption[] = [...STATE_CONDITIONS, VALUE_CONDITION, ...IF_ABSENT];

/** For options: also the words that in a list entry are more likely the caller's own data. */
export const CONDITIONS: readonly UnsupportedOption[] = [
  ...ENTRY_CONDITIONS,
  { names: "etag", advice: VERSION_ADVICE },
  { names: "lock fence", advice: LOCK_ADVICE },
  { names: "condition conditions check checks compare", advice: "use atomic().check" },
];

/** For `putIfAbsent`, which does what these options ask for. */
export function exceptIfAbsent(conditions: readonly UnsupportedOption[]): UnsupportedOption[] {
  return conditions.filter((condition) => !IF_ABSENT.includes(condition));
}

/** For lists of the caller's records, whose `version` is its own data unless Rhea has issued it. */
export function exceptRecordFields(conditions: readonly UnsupportedOption[]): UnsupportedOption[] {
  const others = conditions.filter((condition) => !RECORD_FIELDS.includes(condition));
  return [...others, { names: "version", advice: VERSION_ADVICE, when: isVersion }];
}
