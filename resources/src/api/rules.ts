/** Evaluates the CRDs' CEL rules as the API server does, for clusters that no API server guards. */
import type * as Cel from "@marcbachmann/cel-js";
import { loadCel } from "../../lazy/cel.cjs";
import type { CelRule } from "./gen/rhea-cluster.js";
import { quantityValue } from "./quantity.js";

class Quantity {
  readonly value: number;

  constructor(text: string) {
    this.value = quantityValue(text);
  }
}

let environment: Cel.Environment | undefined;

/**
 * CEL with the part of Kubernetes' quantity library that the rules use. Loaded on first use: most programs check no
 * file.
 */
function createEnvironment(): Cel.Environment {
  const { Environment } = loadCel();
  return new Environment({ unlistedVariablesAreDyn: true, enableOptionalTypes: true })
    .registerType("Quantity", Quantity)
    .registerFunction("quantity(string): Quantity", (text: string) => new Quantity(text))
    .registerFunction("Quantity.compareTo(Quantity): int", (a: Quantity, b: Quantity) =>
      BigInt(Math.sign(a.value - b.value)),
    );
}

/**
 * Returns the rules that an object breaks, in order. A rule that cannot be evaluated counts as broken.
 *
 * @param object has passed the schema
 * @param previous the object as it was last accepted; a rule that reads `oldSelf` applies only where that has a value,
 *   unless it has `optionalOldSelf`. Such a rule gets the plain value or null
 */
export function brokenRules(rules: readonly CelRule[], object: unknown, previous: unknown): readonly CelRule[] {
  const cel = (environment ??= createEnvironment());
  const [now, before] = [withIntegers(object), previous === undefined ? undefined : withIntegers(previous)];
  return rules.filter(({ path, rule, optionalOldSelf = false }) => {
    const [self, oldSelf] = [valueAt(now, path), valueAt(before, path)];
    if (self === undefined || (oldSelf === undefined && !optionalOldSelf && rule.includes("oldSelf"))) return false;
    try {
      return cel.evaluate(rule, { self, oldSelf: oldSelf ?? null }) !== true;
    } catch {
      return true;
    }
  });
}

/** CEL takes a JavaScript number for a double; its integers are bigints. */
function withIntegers(value: unknown): unknown {
  return JSON.parse(JSON.stringify(value), (_, item: unknown) =>
    Number.isInteger(item) ? BigInt(item as number) : item,
  );
}

/** Returns the value at a dotted path, if there is one. The empty path is the root. */
export function valueAt(root: unknown, path: string): unknown {
  const keys = path === "" ? [] : path.split(".");
  return keys.reduce((value, key) => (value as Readonly<Record<string, unknown>> | undefined)?.[key], root);
}
