import assert from "node:assert/strict";
import { readGreeting } from "./greeting.js";

describe("a greeting in HTTP/1.1", () => {
  it("is unfinished until its head has ended", () => {
    const bytes = Buffer.from("KEYSPACE b\nGET /health?a=1 HTTP/1.1\r\nHost: a\r\n\r\n");
    for (let end = 1; end < bytes.length; end++)
      assert.equal(readGreeting(bytes.subarray(0, end), true).kind, "unfinished");
    assert.deepEqual(readGreeting(bytes, true), { kind: "get", keyspace: "b", target: "/health?a=1" });
  });

  for (const [what, text, httpStatus] of [
    ["names a keyspace under TLS", "KEYSPACE b\nGET / HTTP/1.1\r\n\r\n", 400],
    ["is malformed", "GET /a b HTTP/1.1\r\n\r\n", 400],
    ["is too long", "GET / HTTP/1.1\r\nA: ".padEnd(8 << 10, "a"), 431],
  ] as const) {
    it(`is refused if it ${what}`, () => {
      const greeting = readGreeting(Buffer.from(text), false);
      assert.equal(greeting.kind === "refused" && greeting.page.httpStatus, httpStatus);
    });
  }
});
