import assert from "node:assert/strict";
import fc from "fast-check";
import { parseTime } from "./parse-time.js";

const NOW_MS = Date.parse("2026-03-01T16:00:00Z");

describe("parseTime", () => {
  it("reads RFC 3339, the output of date, and durations", () => {
    const texts = [
      "2026-03-01t14:30:00z",
      "2026-03-01 16:30:00+02:00",
      "2026-03-01T09:30:00,000999-0500",
      "2026-03-01 14:30 UTC",
      "90m ago",
      "-1h30m",
    ];
    for (const text of texts) assert.equal(parseTime(text, NOW_MS), NOW_MS - 5_400_000, text);
  });

  it("refuses times that are ambiguous or do not exist", () => {
    const texts = [
      "",
      "10m",
      "-10",
      "99999d ago",
      "2026-03-01",
      "2026-03-01T14:30:00",
      "01/03/2026",
      "2026-02-30T00:00:00Z",
      "2026-03-01T25:00:00Z",
      "2026-03-01T00:00:00+25:00",
    ];
    for (const text of texts) assert.throws(() => parseTime(text, NOW_MS), { code: "INVALID_ARGUMENT" }, text);
  });

  it("reads any instant in any zone", () => {
    fc.assert(
      fc.property(fc.integer({ min: 0, max: 4e12 }), fc.integer({ min: -9, max: 9 }), (timeMs, hours) => {
        const zone = `${hours < 0 ? "-" : "+"}0${Math.abs(hours)}:00`;
        return parseTime(new Date(timeMs + hours * 3_600_000).toISOString().replace("Z", zone), 0) === timeMs;
      }),
    );
  });
});
