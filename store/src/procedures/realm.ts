/**
 * The sandbox for stored procedures: a `node:vm` context with a few frozen built-ins, so that calls share no state. It
 * is no security boundary, and code that escapes its limits can make replicas diverge.
 */
import { createContext, runInContext } from "node:vm";
import { CONSTRUCTORS, PROPERTIES, type Cost } from "./built-ins.js";
import { Meter, isObject, lengthOf } from "./meter.js";

/** The name under which compiled code finds its {@link Hooks}. */
export const HOOKS = "$r";

/** What compiled code calls. Logs hold such code, so these keep their names and meanings. */
interface Hooks {
  /** Before a statement. */
  readonly step: (line: number) => void;
  /** Around a function's body. */
  readonly enter: () => void;
  readonly leave: () => void;
  /** Around an operator that can make a large value. */
  readonly made: (value: unknown) => unknown;
  /** Around what an operator compares or takes for a number, and around the key of a property. */
  readonly seen: (value: unknown) => unknown;
  /** Replaces `seen` around the right operand of a shift. */
  readonly shift: (value: unknown) => unknown;
  /** In place of `target[key]` or `target.length` where that is written. */
  readonly place: (target: Record<string, unknown>, key: unknown) => { value: unknown };
  /** Around what follows `...`, and what a `for ... in` goes through. */
  readonly spread: (value: unknown) => unknown;
  /** Between a throw and its `catch`. */
  readonly caught: (thrown: unknown) => unknown;
}

/** Evaluates a module again, and gives its function `run`. */
export type Module = () => (keys: unknown, args: string) => unknown;

type Callable = (...args: unknown[]) => unknown;
type ErrorClass = new (message: string) => Error;

/**
 * The error classes that V8 throws, with messages that vary by version. Procedures get substitute classes of the same
 * names.
 */
const ENGINE_ERRORS = ["TypeError", "RangeError", "SyntaxError", "ReferenceError"];
/** All that a procedure finds without declaring it. */
const GLOBALS = [...Object.keys(PROPERTIES).filter((path) => /^\w+$/.test(path)), ...ENGINE_ERRORS];
/** Built-in iterators, which cannot be reached through any global name. */
const ITERATORS = "[[], '', new Map(), new Set()].map((one) => one[Symbol.iterator]().__proto__)";
/** The cost per spread item. It is high enough that the longest affordable argument list fits on any stack. */
const SPREAD_STEPS = 4;
const MAX_CACHED_MODULES = 128;

/**
 * Defines `name` on the error classes so that a procedure can override it on its own errors, although the classes are
 * frozen.
 */
const NAME_ERRORS = `(classes) => {
  const define = Object.defineProperty;
  for (const [name, { prototype }] of Object.entries(classes))
    define(prototype, "name", {
      get: () => name,
      set(value) { define(this, "name", { value, writable: true, enumerable: true, configurable: true }); },
    });
}`;

/** A property as the target of an assignment. The procedure never holds one. */
class Place {
  readonly #meter: Meter;
  readonly #target: Record<string, unknown>;
  readonly #key: string;

  constructor(meter: Meter, target: Record<string, unknown>, key: string) {
    this.#meter = meter;
    this.#target = target;
    this.#key = key;
  }

  get value(): unknown {
    return this.#target[this.#key];
  }

  set value(value: unknown) {
    this.#meter.set(this.#target, this.#key, value);
  }
}

export class Realm {
  readonly meter = new Meter();
  readonly #context = createContext(Object.create(null) as object, { codeGeneration: { strings: false, wasm: false } });
  readonly #functionPrototype = this.#evaluate("Function.prototype") as object;
  readonly #objectPrototype = this.#evaluate("Object.prototype") as object;
  readonly #globals = this.#evaluate(`({ ${GLOBALS.join()} })`) as Record<string, unknown>;
  /** By the prototype of the engine's errors. */
  readonly #errorNames = new Map<unknown, string>();
  readonly #modules = new Map<string, Module>();
  /** Copies a list into the sandbox. */
  readonly listOf = this.#evaluate("(items) => [...items]") as (items: readonly unknown[]) => unknown;

  constructor() {
    const globals = this.#globals;
    for (const name of ENGINE_ERRORS) {
      this.#errorNames.set((globals[name] as ErrorClass).prototype, name);
      globals[name] = this.#evaluate(`(class ${name} extends Error {})`);
    }
    const errors = Object.fromEntries(["Error", ...ENGINE_ERRORS].map((name) => [name, globals[name]]));
    (this.#evaluate(NAME_ERRORS) as (classes: object) => void)(errors);
    const iterators = this.#evaluate(ITERATORS);
    const owners = Object.entries(PROPERTIES).map(
      ([path, allowed]) => [this.#evaluate(path) as object, allowed] as const,
    );
    for (const [owner, allowed] of owners) this.#trim(owner, allowed);
    for (const [name, cost] of Object.entries(CONSTRUCTORS)) {
      globals[name] = new Proxy(globals[name] as Callable, {
        apply: (target, _, args: unknown[]) => cost(this.meter, () => target(...args), undefined, args),
        construct: (target, args: unknown[], made) =>
          cost(this.meter, () => Reflect.construct(target, args, made), undefined, args) as object,
      });
    }
    freezeAll([globals, iterators, ...owners.map(([owner]) => owner)]);
    const global = this.#evaluate("this") as object;
    for (const name of Reflect.ownKeys(global)) Reflect.deleteProperty(global, name);
    Object.freeze(this.#context);
  }

  /** Creates a frozen sandbox object with host methods. */
  prototypeWith(methods: Record<string, Callable>): object {
    for (const method of Object.values(methods)) Object.setPrototypeOf(method, this.#functionPrototype);
    freezeAll([Object.setPrototypeOf(methods, this.#objectPrototype)]);
    return methods;
  }

  /** An error that a procedure can catch. */
  error(message: string, name = "Error"): Error {
    return new (this.#globals[name] as ErrorClass)(message);
  }

  /** Replaces an error of the engine by one that is the same on every replica. */
  normalizeError(thrown: unknown): unknown {
    if (!isObject(thrown)) return thrown;
    const name = thrown instanceof Error ? thrown.name : this.#errorNames.get(Object.getPrototypeOf(thrown));
    if (name === undefined) return thrown;
    return this.error(`${name} near line ${this.meter.line}`, name);
  }

  /** Throws SyntaxError for what is not compiled code. */
  load(code: string): Module {
    let module = this.#modules.get(code);
    if (module !== undefined) return module;
    const source = `"use strict"; (globals, ${HOOKS}) => { const { ${GLOBALS.join()} } = globals; return function () { ${code} }; }`;
    const make = (this.#evaluate(source) as (globals: unknown, hooks: Hooks) => Module)(this.#globals, this.#hooks);
    module = () => make();
    if (this.#modules.size >= MAX_CACHED_MODULES) this.#modules.clear();
    this.#modules.set(code, module);
    return module;
  }

  readonly #hooks: Hooks = {
    step: (line) => {
      this.meter.line = line;
      this.meter.spend(1);
    },
    enter: () => this.meter.enter(),
    leave: () => this.meter.leave(),
    made: (value) => this.meter.chargeResult(value),
    seen: (value) => this.meter.chargeOperand(value),
    shift: (value) => this.meter.shift(value),
    place: (target, key) => new Place(this.meter, target, this.meter.chargeOperand(String(key))),
    spread: (value) => {
      this.meter.spend(lengthOf(value) * SPREAD_STEPS);
      return value;
    },
    caught: (thrown) => this.normalizeError(thrown),
  };

  #evaluate(source: string): unknown {
    return runInContext(source, this.#context);
  }

  #trim(owner: object, allowed: Readonly<Record<string, Cost | undefined>>): void {
    const { meter } = this;
    for (const name of Object.getOwnPropertyNames(owner)) {
      const cost = Object.hasOwn(allowed, name) ? allowed[name] : void Reflect.deleteProperty(owner, name);
      if (cost === undefined) continue;
      const native = Reflect.get(owner, name) as Callable;
      const metered = function (this: unknown, ...args: unknown[]): unknown {
        return cost(meter, () => Reflect.apply(native, this, args), this, args);
      };
      Reflect.set(owner, name, Object.setPrototypeOf(metered, this.#functionPrototype));
      metered.prototype = undefined;
    }
  }
}

/** Freezes all that can be reached from the roots. */
function freezeAll(roots: readonly unknown[]): void {
  const all = new Set(roots);
  for (const one of all) {
    if (!isObject(one) && typeof one !== "function") continue;
    Object.freeze(one);
    all.add(Object.getPrototypeOf(one));
    for (const key of Reflect.ownKeys(one))
      for (const part of Object.values(Object.getOwnPropertyDescriptor(one, key) ?? {})) all.add(part);
  }
}
