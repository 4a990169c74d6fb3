import assert from "node:assert/strict";
import * as fc from "fast-check";
import { compileRules } from "./index.js";

const SCALE = 20n;
const ONE = 10n ** SCALE;
/** In units of 10^-20, and close together, so that their doubles are often equal. */
const units = fc
  .tuple(
    fc.constantFrom(0n, ONE, -(2n ** 63n) * ONE, 2n ** 53n * ONE),
    fc.bigInt(-3n, 3n),
    fc.constantFrom(1n, ONE / 100n, ONE),
  )
  .map(([base, count, step]) => base + count * step);
const text = (number: bigint): string => `${number}e-${SCALE}`;

describe("numbers under a rule", () => {
  it("get the answers of exact arithmetic", async () => {
    const divisors = fc.constantFrom(2n, ONE / 100n, ONE / 4n, 3n * ONE, 2n ** 53n * ONE);
    await fc.assert(
      fc.property(units, units, divisors, (a, b, divisor) => {
        const answers: [string, boolean][] = [
          [`"items":{"minimum":${text(b)}}`, a >= b],
          [`"prefixItems":[{"exclusiveMaximum":${text(b)}}]`, a < b],
          [`"const":[${text(b)},${text(a)}]`, a === b],
          [`"uniqueItems":true`, a !== b],
          [`"prefixItems":[{"type":"integer"}]`, a % ONE === 0n],
          [`"prefixItems":[{"multipleOf":${text(divisor)}},{"anyOf":[{"multipleOf":7},true]}]`, a % divisor === 0n],
        ];
        for (const [keywords, isValid] of answers) {
          const rules = compileRules([{ keys: "*", schema: `{${keywords}}` }]);
          assert.equal(rules.violation("k", Buffer.from(`[${text(a)},${text(b)}]`)) === undefined, isValid, keywords);
        }
      }),
    );
  });
});
