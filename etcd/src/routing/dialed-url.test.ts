import assert from "node:assert/strict";
import { dialedUrlOf } from "./dialed-url.js";

describe("the URL that a client has dialed", () => {
  it("is that of a Service or load balancer, with the store's scheme", () => {
    assert.equal(dialedUrlOf("demo-etcd.db.svc:2379", "https://s0:2379"), "https://demo-etcd.db.svc:2379");
    assert.equal(dialedUrlOf("demo-etcd.db.svc", "https://s0:2400"), "https://demo-etcd.db.svc:2400");
    assert.equal(dialedUrlOf("[fd00::1]:80", "http://[::1]:2379"), "http://[fd00::1]:80");
  });

  it("is empty for the store itself, and for what is no address", () => {
    const malformed = ["", "a", "a:0", "a:65536", "a:1/b", "u@a:1", "#initially=[a:1;b:1]", `${"a".repeat(300)}:1`];
    for (const host of ["127.0.0.1:2379", "LocalHost:2379", ...malformed])
      assert.equal(dialedUrlOf(host, "http://127.0.0.1:2379"), "", host);
  });
});
