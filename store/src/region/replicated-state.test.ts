import assert from "node:assert/strict";
import { open, put } from "../testing/test-engine.js";
import type { Region } from "./region.js";
import type { RegionView } from "./view.js";

describe("a region's replicated state", () => {
  it("cannot be assigned outside apply, which the compiler checks too", async () => {
    const subject = await open();
    await put(subject, "a", "1");
    const region: Region = subject.internal;
    const before = region.stored();
    const assignments = [
      // @ts-expect-error it is read-only
      () => region.revision++,
      // @ts-expect-error it is read-only
      () => region.sequenceFloor++,
      // @ts-expect-error it is read-only
      () => region.appliedIndex++,
      // @ts-expect-error it is read-only
      () => (region.descriptor = { ...region.descriptor, end: "m" }),
      // @ts-expect-error it is read-only
      () => (region.mergeState = undefined),
      // @ts-expect-error it is read-only
      () => (region.fence = undefined),
      // @ts-expect-error it is read-only
      () => (region.sessions = region.sessions.copy()),
      // @ts-expect-error it is read-only
      () => (region.intents = region.intents.slice(region.descriptor)),
    ];
    for (const assign of assignments) {
      try {
        assign(); // throws in strict mode, and does nothing in the CommonJS that tsx makes
      } catch (error) {
        assert.ok(error instanceof TypeError);
      }
    }
    assert.deepEqual(region.stored(), before);
  });

  it("shows no method that changes it", async () => {
    const subject = await open();
    const region: Region = subject.internal;
    const view: RegionView = region;
    // The compiler is the check here: the methods exist at run time.
    const hidden: unknown[] = [
      // @ts-expect-error only apply records results
      typeof region.sessions.record,
      // @ts-expect-error only apply expires keys
      typeof region.sessions.keys.expire,
      // @ts-expect-error only apply moves region time
      typeof region.time.advance,
      // @ts-expect-error only apply renews the recording
      typeof view.changes.renewLease,
    ];
    assert.deepEqual(new Set(hidden), new Set(["function"]));
  });

  it("changes with the next entry only", async () => {
    const { internal: region } = await open();
    const entry = { index: region.appliedIndex + 2, term: region.appliedTerm };
    assert.throws(() => region.advance(entry, () => assert.fail("it ran")), /after applied/);
  });
});
