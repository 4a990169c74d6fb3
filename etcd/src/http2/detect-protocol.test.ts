import assert from "node:assert/strict";
import { detectProtocol } from "./detect-protocol.js";

describe("the start of an HTTP/1.1 connection", () => {
  it("is unfinished until its path begins", () => {
    const bytes = Buffer.from("KEYSPACE b\nGET /");
    for (let end = 1; end < bytes.length; end++)
      assert.equal(detectProtocol(bytes.subarray(0, end), true).kind, "unfinished");
    assert.deepEqual(detectProtocol(bytes, true), { kind: "http1", keyspace: "b", rest: Buffer.from("GET /") });
  });

  for (const [what, text] of [
    ["names a keyspace under TLS", "KEYSPACE b\nGET / HTTP/1.1\r\n\r\n"],
    ["is malformed", "GET a HTTP/1.1\r\n\r\n"],
  ] as const) {
    it(`is refused if it ${what}`, () => {
      const greeting = detectProtocol(Buffer.from(text), false);
      assert.match(greeting.kind === "refused" ? greeting.response : "", /^HTTP\/1\.1 400 /);
    });
  }
});
