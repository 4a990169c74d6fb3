/**
 * The allowlist of JavaScript built-ins for stored procedures, and their cost in steps. It has only what the language
 * specifies exactly and every release's Node has: no clock, randomness, locale, Unicode tables or approximated math.
 * Changing the list or a cost needs a feature level.
 */
import { CHAR, ITEM, PLAIN_CHAR, isObject, lengthOf, type Meter } from "./meter.js";

/** Calls a built-in and charges the meter, in advance if the call could be slow. */
export type Cost = (meter: Meter, call: () => unknown, self: unknown, args: unknown[]) => unknown;

const SHORT_TEXT = 16;

const linear: Cost = (meter, call, self, args) => {
  meter.chargeScan(self);
  for (const one of args) meter.chargeScan(one);
  const result = call();
  meter.chargeScan(result);
  return meter.chargeResult(result);
};

/** Like {@link linear}, with more steps that the arguments ask for. */
function sized(steps: (self: unknown, first: unknown) => number): Cost {
  return (meter, call, self, args) => {
    meter.spend(steps(self, args[0]));
    return linear(meter, call, self, args);
  };
}

/** In the worst case, a string search compares the whole pattern at every position. */
const search = sized((self, wanted) => lengthOf(self) * String(wanted).length * 2 * PLAIN_CHAR);
/** A search for a string in an array compares it with every item. */
const lookUp = sized((self, wanted) => (typeof wanted === "string" ? lengthOf(self) * wanted.length * PLAIN_CHAR : 0));
/** For built-ins that take constant time, apart from hashing their arguments or converting them to numbers. */
const quick: Cost = (meter, call, _, args) => {
  for (const one of args) meter.chargeOperand(one);
  return call();
};
/** For built-ins that turn each character of a string into an item. */
const listing: Cost = (meter, call, self, args) => {
  for (const one of args) if (typeof one === "string") meter.spend(one.length * ITEM);
  return linear(meter, call, self, args);
};

/**
 * A search for a short string is charged afterwards, by the distance scanned, so that a loop over the lines of a value
 * stays cheap.
 */
const indexOf: Cost = (meter, call, self, args) => {
  const [wanted, from = 0] = args;
  if (typeof self !== "string" || typeof wanted !== "string" || wanted.length > SHORT_TEXT || typeof from !== "number")
    return search(meter, call, self, args);
  const at = call() as number;
  meter.spend(((at < 0 ? self.length : at) - (from > 0 ? from : 0)) * (CHAR + wanted.length * 2 * PLAIN_CHAR));
  return at;
};
/** Charged by the size of the result, because it reads nothing else. */
const slice: Cost = (meter, call, self, args) => {
  const result = quick(meter, call, self, args);
  meter.chargeScan(result);
  return result;
};
/** V8 hashes keys other than strings without a seed, so a procedure could choose numbers that all collide. */
const keyed: Cost = (meter, call, self, [key]) => {
  if (typeof meter.chargeOperand(key) !== "string") meter.spend(lengthOf(self) * 2 * PLAIN_CHAR);
  return call();
};
const fromEntries: Cost = (meter, call, _, args) => {
  // The built-in only creates the empty object. The properties are set here, so that each is metered.
  const [entries] = args.splice(0, args.length, []);
  const made = call() as Record<string, unknown>;
  for (const [key, value] of entries as Iterable<unknown[]>) {
    meter.spend(ITEM);
    meter.set(made, meter.chargeOperand(String(key)), value);
  }
  return made;
};
const assign: Cost = (meter, _, __, [target, ...sources]) => {
  if (!isObject(target)) meter.stop("Object.assign needs an object to assign to");
  for (const source of sources) {
    meter.spend(lengthOf(source) * ITEM);
    for (const [key, value] of Object.entries(source ?? {})) meter.set(target as Record<string, unknown>, key, value);
  }
  return target;
};

const join: Cost = (meter, call, self, [separator]) => {
  meter.chargeDeepScan(self);
  meter.spend(lengthOf(self) * String(separator).length * CHAR);
  return meter.chargeOperand(meter.chargeResult(call()));
};

const parse: Cost = (meter, call, _, [text, reviver]) => {
  if (typeof reviver === "function") meter.stop("JSON.parse takes no reviver here");
  meter.chargeScan(text);
  const result = call();
  meter.chargeDeepScan(result);
  return result;
};

const stringify: Cost = (meter, call, _, [value, replacer]) => {
  if (typeof replacer === "function" || Array.isArray(replacer)) meter.stop("JSON.stringify takes no replacer here");
  meter.chargeDeepScan(value);
  return meter.chargeResult(call());
};

/** Replaces the built-in sort, whose number of comparisons, and so of steps, may differ between JavaScript engines. */
const sort: Cost = (meter, _, self, [given]) => {
  const compare = (given ?? byText) as (a: unknown, b: unknown) => unknown;
  const sorted = (items: unknown[]): unknown[] => {
    meter.chargeScan(items);
    if (items.length < 2) return items;
    const [left, right] = [sorted(items.slice(0, items.length >> 1)), sorted(items.slice(items.length >> 1))];
    let [l, r] = [0, 0];
    const isLeftNext = () =>
      r === right.length || (l < left.length && !(Number(compare(meter.chargeOperand(right[r]), left[l])) < 0));
    return items.map(() => (isLeftNext() ? left[l++] : right[r++]));
  };
  meter.chargeScan(self);
  const list = self as unknown[];
  const items = sorted([...list].filter((item) => item !== undefined));
  for (let i = 0; i < list.length; i++) list[i] = items[i];
  return list;
};

function byText(a: unknown, b: unknown): number {
  return -Number(String(a) < String(b));
}

const withCost = (cost: Cost | undefined, names: string): Record<string, Cost | undefined> =>
  Object.fromEntries(names.split(" ").map((name) => [name, cost]));
const free = (names: string) => withCost(undefined, names);
const COLLECTION = {
  ...free("clear size"),
  ...withCost(keyed, "has delete"),
  ...withCost(linear, "keys values entries forEach"),
};

/**
 * The allowed properties of each built-in object, keyed by an expression that evaluates to the object. Those without a
 * cost take constant time.
 */
export const PROPERTIES: Readonly<Record<string, Readonly<Record<string, Cost | undefined>>>> = {
  Object: { ...withCost(quick, "hasOwn is"), ...withCost(listing, "keys values entries freeze"), assign, fromEntries },
  "Object.prototype": free("toString valueOf"),
  "Function.prototype": {},
  Array: {
    ...free("isArray"),
    from: sized(
      (_, source) => (isObject(source) && "length" in source ? Number(source.length) : lengthOf(source)) * ITEM,
    ),
  },
  "Array.prototype": {
    ...free("constructor push pop toString"),
    at: quick,
    ...withCost(lookUp, "includes indexOf lastIndexOf"),
    ...withCost(linear, "concat every fill filter find findIndex findLast findLastIndex forEach keys values entries"),
    ...withCost(linear, "map reduce reduceRight reverse shift some splice unshift"),
    slice,
    join,
    sort,
  },
  String: withCost(quick, "fromCharCode fromCodePoint"),
  "String.prototype": {
    ...free("toString valueOf"),
    ...withCost(quick, "at charAt charCodeAt codePointAt slice substring startsWith endsWith"),
    ...withCost(linear, "concat trim trimEnd trimStart"),
    ...withCost(search, "includes lastIndexOf split"),
    indexOf,
    ...withCost(
      sized((_, length) => Number(length) * CHAR),
      "padStart padEnd",
    ),
    repeat: sized((self, count) => lengthOf(self) * Number(count) * CHAR),
  },
  Number: { ...free("isFinite isInteger isNaN isSafeInteger"), ...withCost(quick, "parseFloat parseInt") },
  "Number.prototype": withCost(quick, "toFixed toString valueOf"),
  Boolean: {},
  "Boolean.prototype": free("toString valueOf"),
  BigInt: {},
  "BigInt.prototype": withCost(quick, "toString valueOf"),
  Math: withCost(quick, "abs ceil clz32 floor fround imul max min round sign trunc"),
  JSON: { parse, stringify },
  Map: {},
  "Map.prototype": { ...COLLECTION, ...withCost(keyed, "get set") },
  Set: {},
  "Set.prototype": { ...COLLECTION, add: keyed },
  // Without `stackTraceLimit` an error has no stack. `message` is left out, because a frozen inherited property would
  // stop a procedure from setting it on its own errors.
  Error: {},
  "Error.prototype": { toString: linear, ...free("name") },
  "[].values().__proto__.__proto__": {},
};

/** What calling a global costs. */
export const CONSTRUCTORS: Readonly<Record<string, Cost>> = {
  Array: sized((_, length) => (typeof length === "number" ? length * ITEM : 0)),
  Map: linear,
  Set: listing,
  Number: quick,
  BigInt: sized((_, digits) => String(digits).length),
};
