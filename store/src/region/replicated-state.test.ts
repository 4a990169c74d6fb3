import assert from "node:assert/strict";
import { open, put } from "../testing/test-engine.js";
import type { Region } from "./region.js";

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
    for (const assign of assignments) assert.throws(assign, TypeError);
    assert.deepEqual(region.stored(), before);
  });

  it("changes with the next entry only", async () => {
    const { internal: region } = await open();
    const entry = { index: region.appliedIndex + 2, term: region.appliedTerm };
    assert.throws(() => region.advance(entry, () => assert.fail("it ran")), /after applied/);
  });
});
