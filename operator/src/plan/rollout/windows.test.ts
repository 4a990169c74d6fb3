import assert from "node:assert/strict";
import * as fc from "fast-check";
import type { DesiredWindow } from "../../api/resolve.js";
import { nextOpening, unknownZoneOf } from "./windows.js";

const HOUR_MS = 3_600_000;
const berlin = (start: string, hours: number, ...days: NonNullable<DesiredWindow["days"]>): DesiredWindow => ({
  days,
  start,
  durationMs: hours * HOUR_MS,
  timeZone: "Europe/Berlin",
});

describe("a maintenance window", () => {
  for (const [what, window, at, opens] of [
    ["opens at local time in winter", berlin("02:00", 4, "Sat"), "2027-01-08T12:00Z", "2027-01-09T01:00Z"],
    ["and in summer", berlin("02:00", 4, "Sat"), "2027-03-27T05:00Z", "2027-04-03T00:00Z"],
    ["is open from its first moment", berlin("02:00", 4, "Sat"), "2027-01-09T01:00Z", "2027-01-09T01:00Z"],
    ["lasts into the next week", berlin("22:00", 30, "Sun"), "2027-01-12T02:59Z", "2027-01-12T02:59Z"],
    ["opens later if the clocks skip its start", berlin("02:30", 1, "Sun"), "2027-03-28T00:00Z", "2027-03-28T01:30Z"],
    ["opens the first time that they repeat it", berlin("02:30", 0.5, "Sun"), "2027-10-31T00:00Z", "2027-10-31T00:30Z"],
    ["and not the second", berlin("02:30", 0.5, "Sun"), "2027-10-31T01:00Z", "2027-11-07T01:30Z"],
    ["lasts its duration across a change", berlin("01:00", 4, "Sun"), "2027-03-28T03:59Z", "2027-03-28T03:59Z"],
  ] as const)
    it(what, () => assert.equal(nextOpening([window], Date.parse(at)), Date.parse(opens)));

  it("opens within a week, on its day and at its time by the zone's own clock", async () => {
    const zones = ["America/Santiago", "Australia/Lord_Howe", "Pacific/Kiritimati", "Asia/Kathmandu", "UTC"];
    const property = fc.property(fc.constantFrom(...zones), fc.integer({ min: 0, max: 20_000 }), (timeZone, hours) => {
      const wallMs = Date.parse("2027-01-01T00:00:01Z") + hours * HOUR_MS;
      const opensMs = nextOpening([{ days: ["Wed"], start: "05:15", durationMs: 1, timeZone }], wallMs) ?? NaN;
      assert.ok(opensMs > wallMs && opensMs <= wallMs + 169 * HOUR_MS);
      const format = { timeZone, weekday: "short", hour: "2-digit", minute: "2-digit" } as const;
      assert.equal(new Date(opensMs).toLocaleString("en-GB", format), "Wed 05:15");
    });
    await fc.assert(property, { numRuns: 30 });
  });

  it("follows the zones that stopped changing their clocks in 2026, whatever rules Node has", () => {
    const openings = { "America/Vancouver": "09:00", "America/Edmonton": "08:00", "Africa/Casablanca": "02:00" };
    for (const [timeZone, utc] of Object.entries(openings))
      assert.equal(
        nextOpening([{ ...berlin("02:00", 1, "Sat"), timeZone }], Date.parse("2027-01-13T00:00Z")),
        Date.parse(`2027-01-16T${utc}Z`),
      );
  });

  it("is the earliest of several", () => {
    const windows = [berlin("02:00", 1, "Sun"), { start: "23:00", durationMs: 1, timeZone: "UTC" }];
    assert.equal(nextOpening(windows, Date.parse("2027-01-08T12:00Z")), Date.parse("2027-01-08T23:00Z"));
  });

  it("never opens in an unknown zone", () => {
    const windows = [{ ...berlin("02:00", 167, "Sun"), timeZone: "Europe/Berln" }];
    assert.deepEqual([nextOpening(windows, 0), unknownZoneOf(windows)], [undefined, "Europe/Berln"]);
  });
});
