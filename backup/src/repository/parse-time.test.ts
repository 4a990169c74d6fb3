import assert from "node:assert/strict";
import * as fc from "fast-check";
import { parseTime } from "./parse-time.js";

const NOW_MS = Date.parse("2026-03-01T16:00:00Z");

describe("parseTime", () => {
  it("reads RFC 3339, the output of psql, Go, date, git and Rhea, and durations", () => {
    const texts = [
      "2026-03-01t14:30:00z",
      "2026-03-01 16:30:00+02:00",
      "2026-03-01T09:30:00,000999-0500",
      "2026-03-01 14:30 UTC",
      "2026-03-01 15:30:00.000123+01",
      "2026-03-01 20:00:00+05:30",
      "2026-03-01 15:30:00 +0100 CET m=+0.000012501",
      "2026-03-01 17:30:00 +0300 +03",
      "2026-03-01 22:30:00 +0800 CST",
      "Sun Mar  1 14:30:00 UTC 2026",
      "Sun Mar  1 03:30:00 PM CET 2026",
      "Mon Mar  2 12:30:00 AM AEST 2026",
      "Sun 01 Mar 2026 12:30:00 PM -02",
      "Sun  1 Mar 14:30:00 GMT 2026",
      "Sun Mar  1 11:30:00 -03 2026",
      "Sun, 01 Mar 2026 09:30:00 -0500",
      "Sun Mar 1 15:30:00 2026 +0100",
      "@1772375400",
      "1772375400",
      "1772375400000",
      "20260301T143000000Z-0b469a34",
      "2026-03-01T14:30:00.000Z (10 min ago)",
      "90 min ago",
      "1 hour 30 minutes ago",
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
      "Sun Mar  1 14:30:00 CST 2026",
      "Sun Mar  1 14:30:00 2026",
      "Mon Mar  1 14:30:00 UTC 2026",
      "2026-03-01 14:30 AM UTC",
      "2026-03-01 02:30 PM",
      "2026030114",
      "1 month ago",
      "1M ago",
      "2026-02-30T00:00:00Z",
      "2026-03-01T25:00:00Z",
      "2026-03-01T00:00:00+25:00",
    ];
    for (const text of texts) assert.throws(() => parseTime(text, NOW_MS), { code: "INVALID_ARGUMENT" }, text);
  });

  it("reads any instant in the layouts that name the month", async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 0, max: 4e9 }), (seconds) => {
        const http = new Date(seconds * 1_000).toUTCString();
        const date = http.replace(/(\w+), 0?(\d+) (\w+) (\d+) (.*)/, "$1 $3 $2 $5 $4");
        return [http, date].every((text) => parseTime(text, 0) === seconds * 1_000);
      }),
    );
  });

  it("reads any instant in any zone", async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 0, max: 4e12 }), fc.integer({ min: -9, max: 9 }), (timeMs, hours) => {
        const zone = `${hours < 0 ? "-" : "+"}0${Math.abs(hours)}:00`;
        return parseTime(new Date(timeMs + hours * 3_600_000).toISOString().replace("Z", zone), 0) === timeMs;
      }),
    );
  });
});
