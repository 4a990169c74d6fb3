import assert from "node:assert/strict";
import * as fc from "fast-check";
import { TRACE_BYTES, traceparentAt, writeTrace } from "./traceparent.js";

const [TRACE, PARENT] = ["4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"];
const VALID = `00-${TRACE}-${PARENT}-01`;

function logged(traceparent: string): string | undefined {
  const traces = Buffer.alloc(3 * TRACE_BYTES);
  writeTrace(traces, 1, traceparent);
  assert.deepEqual([traceparentAt(traces, 0), traceparentAt(traces, 2)], [undefined, undefined]);
  return traceparentAt(traces, 1);
}

describe("a traceparent", () => {
  it("is read from version 00, and from the first fields of a higher version", () => {
    for (const given of [VALID, `cc-${TRACE}-${PARENT}-01`, `cc-${TRACE}-${PARENT}-01-more\n"`])
      assert.equal(logged(given), VALID);
  });

  it("is ignored if it is invalid", () => {
    const zeros = [`00-${"0".repeat(32)}-${PARENT}-01`, `00-${TRACE}-${"0".repeat(16)}-01`];
    const versions = [`ff-${TRACE}-${PARENT}-01`, `cc-${TRACE}-${PARENT}-01.`];
    const suffixed = ["-more", "\n", `, ${VALID}`].map((suffix) => VALID + suffix);
    for (const given of ["", VALID.toUpperCase(), VALID.slice(0, -1), ...zeros, ...versions, ...suffixed])
      assert.equal(logged(given), undefined, given);
  });

  it("is logged as hex digits or not at all, whatever bytes a client sends", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 80, size: "max" }), fc.nat(3), (traces, at) =>
        assert.match(traceparentAt(traces, at) ?? VALID, /^00-[\da-f]{32}-[\da-f]{16}-[\da-f]{2}$/),
      ),
    );
  });
});
