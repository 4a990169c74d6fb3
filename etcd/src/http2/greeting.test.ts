import assert from "node:assert/strict";
import { readGreeting } from "./greeting.js";

describe("a greeting in HTTP/1.1", () => {
  it("is unfinished until its path begins", () => {
    const bytes = Buffer.from("KEYSPACE b\nGET /");
    for (let end = 1; end < bytes.length; end++)
      assert.equal(readGreeting(bytes.subarray(0, end), true).kind, "unfinished");
    assert.deepEqual(readGreeting(bytes, true), { kind: "http1", keyspace: "b", rest: Buffer.from("GET /") });
  });

  for (const [what, text, httpStatus] of [
    ["names a keyspace under TLS", "KEYSPACE b\nGET / HTTP/1.1\r\n\r\n", 400],
    ["is malformed", "GET a HTTP/1.1\r\n\r\n", 400],
  ] as const) {
    it(`is refused if it ${what}`, () => {
      const greeting = readGreeting(Buffer.from(text), false);
      assert.equal(greeting.kind === "refused" && greeting.page.httpStatus, httpStatus);
    });
  }
});
