/** Checks the arguments of a call by position, and puts that check in front of the call. */
import { RheaError } from "@rhea/common";
import type { Check } from "./checks.js";

/** The parameters of a call by name, in order. One named `options` may be left out. */
type ParameterChecks = Readonly<Record<string, Check>>;
type Call = (...args: unknown[]) => unknown;

/** Adds the checks to a call. */
export interface Signature {
  (name: string, call: Call): Call;
  readonly parameters: ParameterChecks;
}

/** One row for each call of `T` that takes arguments. */
type Signatures<T> = Readonly<Record<Exclude<keyof T, "admin" | "keyspaces" | "close" | "stats" | "list">, Signature>>;

/** False is what `condition && { ... }` gives. */
const isAbsent = (value: unknown): boolean => value === undefined || value === null || value === false;

/** Returns the options, or undefined if there are none. Throws INVALID_ARGUMENT. */
export function checkOptions<T>(check: Check, options: T, call: string): T | undefined {
  if (isAbsent(options)) return undefined;
  check(options, `${call}: options`);
  return options;
}

/** Whether the arguments come from `map` or `forEach`, as in `keys.map(kv.get)`. */
function isIteration([item, index, collection]: readonly unknown[]): boolean {
  if (Array.isArray(collection)) return typeof index === "number" && collection[index] === item;
  return (collection instanceof Set || collection instanceof Map) && collection.has(index);
}

function signature(parameters: ParameterChecks, fail: (error: RheaError) => unknown): Signature {
  const names = Object.keys(parameters);
  const takesOneItem = names.length === 1 || names[1] === "options";
  const checksOf = (name: string) =>
    Object.entries(parameters).map(([parameter, check], at) => ({
      at,
      check,
      isOptions: parameter === "options",
      path: `${name}: ${parameter}`,
    }));
  // Each transaction wraps its calls anew.
  const known: Record<string, ReturnType<typeof checksOf>> = {};
  const wrap = (name: string, call: Call): Call => {
    const checks = (known[name] ??= checksOf(name));
    return (...args) => {
      try {
        if (takesOneItem && args.length === 3 && isIteration(args)) args.length = 1;
        for (const { at, check, isOptions, path } of checks) {
          if (!isOptions || !isAbsent(args[at])) check(args[at], path);
          else if (at < args.length) args[at] = undefined;
        }
        if (args.length > checks.length && !args.slice(checks.length).every(isAbsent))
          throw new RheaError(
            "INVALID_ARGUMENT",
            `${name}: ${args.length} arguments given, expected ${name}(${names.join(", ")})`,
          );
      } catch (error) {
        return fail(RheaError.from(error));
      }
      return call(...args);
    };
  };
  return Object.assign(wrap, { parameters });
}

function raise(error: RheaError): never {
  throw error;
}

/** A call that returns a promise, which wrong arguments reject. */
export const asyncCall = (parameters: ParameterChecks): Signature =>
  signature(parameters, (error) => Promise.reject(error));

/** A call that throws at once. */
export const syncCall = (parameters: ParameterChecks): Signature => signature(parameters, raise);

/** A call that returns an async generator, whose first step fails. */
export const generatorCall = (parameters: ParameterChecks): Signature =>
  signature(parameters, async function* (error) {
    yield await Promise.reject(error);
  });

/**
 * Returns a copy of `calls` in which each call with a signature checks its arguments first. `calls` must be a plain
 * object whose functions do not use `this`. Checks and call run in the caller's synchronous step, because callers may
 * reuse their buffers as soon as a write returns.
 */
export function withChecks<T extends object>(calls: T, signatures: NoInfer<Signatures<T>>): T {
  const checked = { ...calls } as Record<string, Call>;
  for (const [name, wrap] of Object.entries<Signature>(signatures)) checked[name] = wrap(name, checked[name] as Call);
  return checked as T;
}
