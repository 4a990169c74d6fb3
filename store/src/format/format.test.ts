import assert from "node:assert/strict";
import * as fc from "fast-check";
import { CommandResult, FEATURE_LEVEL } from "@rhea/proto";
import { encodeApplied } from "./command-result.js";
import { decodeEntry, encodeEntry } from "./entry.js";
import { namespaceRange, regionKey, sequenceOfKey, sessionRange, sessionKey } from "./keys.js";
import {
  decodeApplyState,
  decodeRegionRecord,
  encodeApplyState,
  withChecksum,
  encodeRegionRecord,
  decodeJsonRecord,
  decodeRegionJson,
  encodeRegionJson,
} from "./region-record.js";
import { decodeEnvelope, encodeEnvelope } from "./value-envelope.js";

describe("value envelope", () => {
  it("gives back any value and refuses it under another key or with any bit flipped", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 64 }), fc.nat(), fc.nat(), (bytes, at, bit) => {
        const envelope = encodeEnvelope("dkey", bytes, 2 ** 40 + 7);
        assert.deepEqual([...decodeEnvelope("dkey", envelope)], [...bytes]);
        assert.throws(() => decodeEnvelope("dkez", envelope), { code: "CORRUPTION" });
        const flipped = Buffer.from(envelope);
        const place = at % flipped.length;
        flipped[place] = (flipped[place] ?? 0) ^ (1 << (bit % 8));
        assert.throws(() => decodeEnvelope("dkey", flipped));
      }),
    );
  });
});

describe("keys", () => {
  it("keep the order of ids and stay inside their ranges", async () => {
    await fc.assert(
      fc.property(fc.maxSafeNat(), fc.maxSafeNat(), (a, b) => {
        assert.equal(Math.sign(a - b), regionKey(a) < regionKey(b) ? -1 : regionKey(a) > regionKey(b) ? 1 : 0);
        assert.equal(sequenceOfKey(regionKey(a)), a);
        const range = sessionRange(a);
        const key = sessionKey(a, "\xff".repeat(16));
        assert.ok(key >= range.start && key < range.end);
      }),
    );
  });

  it("bound a namespace by its region or its own end", () => {
    assert.deepEqual(namespaceRange("d", "a", ""), { start: "da", end: "e" });
    assert.deepEqual(namespaceRange("d", "", "m"), { start: "d", end: "dm" });
  });
});

describe("local records", () => {
  const record = {
    descriptor: {
      regionId: 7,
      start: "\x00a",
      end: "\xff",
      epoch: { confVer: 3, version: 4 },
      peers: [{ peerId: 1, storeId: 2, role: 1 as const }],
    },
    peerId: 1,
    confState: { voters: [1], learners: [2], votersOutgoing: [], learnersNext: [], autoLeave: false },
    logStarted: false,
    awaitingSnapshot: true,
  };

  it("come back as they were written", () => {
    assert.deepEqual(decodeRegionRecord(encodeRegionRecord(record)), record);
    const state = { index: 2 ** 52, term: 3, revision: 4, timestamp: 5, approximateSize: 6.5, approximateKeys: 7 };
    for (const expiry of [{}, { earliestExpiry: 8 }]) {
      for (const size of [{}, { sizeState: "exact" }, { sizeState: "guess" }] as const) {
        const whole = { ...state, ...expiry, ...size };
        assert.deepEqual(decodeApplyState(encodeApplyState(whole)), whole);
      }
    }
  });

  it("keep their stored field names", () => {
    const fields = { mergeState: { attempt: 1 }, applied: { timestamp: 2 }, segments: [{ fromTimestamp: 3 }] };
    const record = encodeRegionJson(fields);
    const stored = { bond: { attempt: 1 }, applied: { stamp: 2 }, segments: [{ fromStamp: 3 }] };
    assert.deepEqual(decodeJsonRecord(record, "record"), stored);
    assert.deepEqual(decodeRegionJson(record, "record"), fields);
  });

  it("read the size states of earlier releases, and do not take a size error for one", () => {
    const stored = (...size: number[]) => withChecksum(Buffer.from(Float64Array.of(1, 2, 3, 4, 5, 6, ...size).buffer));
    const state = { index: 1, term: 2, revision: 3, timestamp: 4, approximateSize: 5, approximateKeys: 6 };
    assert.deepEqual(decodeApplyState(stored(0, 0)), state);
    for (const [index, sizeState] of ["exact", "changed", "guess"].entries())
      assert.deepEqual(decodeApplyState(stored(index, -1)), { ...state, sizeState });
  });

  it("are refused when damaged or of an unknown version", () => {
    const bytes = encodeRegionRecord(record);
    bytes[9] = (bytes[9] ?? 0) ^ 1;
    assert.throws(() => decodeRegionRecord(bytes), { code: "CORRUPTION" });
    const future = encodeRegionRecord(record);
    future[0] = 9;
    assert.throws(() => decodeRegionRecord(future), { code: "VERSION_UNSUPPORTED" });
  });
});

describe("command result", () => {
  it("written by hand has the general encoder's bytes", async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER }), (revision) => {
        assert.deepEqual([...encodeApplied(revision)], [...CommandResult.encode({ applied: true, revision }).finish()]);
      }),
    );
  });
});

describe("entry payload", () => {
  it("carries the commands' bytes unchanged and refuses an unknown version", () => {
    const commands = [Buffer.from([1, 2, 3]), Buffer.from([])];
    const entry = encodeEntry({ timestamp: 2 ** 45, version: 2, confVer: 3, featureLevel: 1, commands });
    const payload = decodeEntry(entry, 9);
    assert.deepEqual(
      payload.commands.map((bytes) => [...bytes]),
      commands.map((bytes) => [...bytes]),
    );
    assert.equal(payload.timestamp, 2 ** 45);
    entry[0] = 3;
    assert.throws(() => decodeEntry(entry, 9), { code: "VERSION_UNSUPPORTED" });
  });

  it("of a feature level is refused by a build that does not speak it, also by those that only look at the version", () => {
    const entry = (featureLevel: number) => encodeEntry({ timestamp: 1, version: 1, confVer: 1, featureLevel });
    assert.notEqual(entry(FEATURE_LEVEL)[0], 1);
    assert.equal(decodeEntry(entry(FEATURE_LEVEL), 9).featureLevel, FEATURE_LEVEL);
    assert.throws(() => decodeEntry(entry(FEATURE_LEVEL + 1), 9), { code: "VERSION_UNSUPPORTED" });
  });
});
