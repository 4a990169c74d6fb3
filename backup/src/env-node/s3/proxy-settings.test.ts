import assert from "node:assert/strict";
import * as fc from "fast-check";
import { chooseProxy } from "./proxy-settings.js";

describe("choosing a proxy", () => {
  const env = { HTTPS_PROXY: "secure:3128", http_proxy: "http://plain" };
  const choose = (target: string, NO_PROXY = "", s3Proxy?: string) =>
    chooseProxy(new URL(target), { s3Proxy, env: { ...env, NO_PROXY } })?.origin;

  it("takes the flag, or the variable for the scheme except for loopback", () => {
    assert.equal(choose("https://s3.example"), "http://secure:3128");
    assert.equal(choose("http://s3.example"), "http://plain");
    for (const host of ["localhost", "127.0.0.2", "[::1]"]) assert.equal(choose(`http://${host}:9000`), undefined);
    assert.equal(choose("http://localhost", "*", "https://flag"), "https://flag");
  });

  it("follows NO_PROXY", () => {
    for (const [host, exempting, other] of [
      ["b.s3.example", ["*", "a, S3.example", ".example", "*.example", "example:443"], "3.example,example:80,,"],
      ["10.1.2.3", ["10.1.2.3", "10.0.0.0/8", "10.1.2.3:443"], "2.3,10.0.0.0/16,10.0.0.0/99,::/0"],
      ["[fd00::1]", ["fd00::1", "fd00::/8", "[fd00::1]:443"], "fd00::2"],
    ] as const) {
      for (const list of exempting) assert.equal(choose(`https://${host}`, list), undefined, list);
      assert.equal(choose(`https://${host}`, other), "http://secure:3128");
    }
  });

  it("finds its entry after any others", async () => {
    const block = fc.tuple(fc.oneof(fc.ipV4(), fc.ipV6()), fc.nat(200)).map((parts) => parts.join("/"));
    await fc.assert(
      fc.property(fc.array(fc.oneof(fc.string(), block)), fc.ipV4(), (others, host) => {
        assert.equal(choose(`https://${host}`, [...others, host].join()), undefined);
      }),
    );
  });

  it("refuses other schemes, and a password in the flag, without showing it", () => {
    for (const settings of [{ env: { HTTPS_PROXY: "socks5://a:hidden@b" } }, { s3Proxy: "http://a:hidden@b" }])
      assert.throws(() => chooseProxy(new URL("https://s3.example"), settings), { message: /^(?!.*hidden).*expected/ });
  });
});
