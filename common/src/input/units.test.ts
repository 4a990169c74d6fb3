import assert from "node:assert/strict";
import * as fc from "fast-check";
import { parseDuration, parseSize } from "./units.js";

describe("parseSize", () => {
  const sizes = {
    "0": 0,
    "12B": 12,
    "1.5Gi": 1_610_612_736,
    "2 GiB": 2 ** 31,
    "2GB": 2e9,
    "4.1M": 4_100_000,
    "1.1Ki": 1126,
    ".5k": 500,
  };
  for (const [text, value] of Object.entries(sizes))
    it(`reads ${text}`, () => assert.deepEqual(parseSize(text), { value }));

  const refused = {
    "512m": /"m" is not a unit of size/,
    "2Gb": /"Gb" is not/,
    "1,5Gi": /comma/,
    "-1Mi": /negative/,
    "2\u00a0Gi": /^expected/,
    "8Pi": /too large/,
    "": /expected a size/,
  };
  for (const [text, problem] of Object.entries(refused))
    it(`says why "${text}" is no size`, () => assert.match(parseSize(text).problem ?? "", problem));

  it("is exact for decimal fractions", async () => {
    await fc.assert(fc.property(fc.nat(), (bytes) => parseSize(`${(bytes / 1e6).toFixed(6)}M`).value === bytes));
  });
});

describe("parseDuration", () => {
  const durations = {
    "0": 0,
    "1h30m": 5_400_000,
    "1h 30m": 5_400_000,
    "1.5h": 5_400_000,
    "1.001s": 1001,
    "1h0m0s": 3_600_000,
  };
  for (const [text, value] of Object.entries(durations))
    it(`reads ${text}`, () => assert.deepEqual(parseDuration(text), { value }));

  const refused = {
    "30": /30 has no unit/,
    "5min": /"min" is not a unit of time/,
    "1M": /"M" is not/,
    "0.5ms": /whole number of milliseconds/,
    "1:30": /expected a duration/,
    "": /expected a duration/,
  };
  for (const [text, problem] of Object.entries(refused))
    it(`says why "${text}" is no duration`, () => assert.match(parseDuration(text).problem ?? "", problem));

  it("gives the default unit only to a lone number", () => {
    assert.equal(parseDuration("30", "s").value, 30_000);
    assert.match(parseDuration("1h30", "s").problem ?? "", /30 has no unit/);
    assert.match(parseDuration("1 000", "ms").problem ?? "", /1 has no unit/);
  });

  it("adds up its terms", async () => {
    const count = fc.nat(9_999);
    await fc.assert(
      fc.property(count, count, count, count, count, (d, h, m, s, ms) => {
        assert.equal(
          parseDuration(`${d}d${h}h${m}m${s}s${ms}ms`).value,
          (((d * 24 + h) * 60 + m) * 60 + s) * 1000 + ms,
        );
      }),
    );
  });

  it("answers any text with a safe integer or a problem", async () => {
    await fc.assert(
      fc.property(fc.stringMatching(/^[-0-9., dhms]*$/), (text) => {
        const { value, problem } = parseDuration(text, "ms");
        return Number.isSafeInteger(value) === (problem === undefined);
      }),
    );
  });
});
