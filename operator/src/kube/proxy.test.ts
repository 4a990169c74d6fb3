import assert from "node:assert/strict";
import * as fc from "fast-check";
import { proxyFor } from "./proxy.js";

describe("the proxy for an API server", () => {
  const isDirect = (host: string, NO_PROXY: string) =>
    proxyFor(new URL(`https://${host}`), undefined, { HTTPS_PROXY: "p:1", NO_PROXY }) === undefined;

  it("is skipped for loopback and what NO_PROXY lists", () => {
    for (const host of ["localhost", "127.0.0.9", "[::1]"]) assert.ok(isDirect(host, ""), host);
    const cases: [string, string[], string[]][] = [
      [
        "api.corp.test",
        ["*", "x, CORP.test", ".corp.test", "*.corp.test", "api.corp.test:443"],
        ["", "orp.test", ".api.corp.test", "corp.test:80"],
      ],
      ["10.1.2.3:6443", ["10.0.0.0/8", "10.1.2.3", "10.1.2.3:6443"], ["10.0.0.0/16", "2.3", "10.0.0.0/99", "::/0"]],
      ["[fd00::1]", ["fd00::/8", "fd00:0::1", "[fd00::1]:443"], ["fd00::2", "[fd00::1]:1"]],
    ];
    for (const [host, direct, proxied] of cases)
      assert.deepEqual(
        [...direct, ...proxied].filter((rule) => isDirect(host, rule)),
        direct,
      );
  });

  it("finds a rule of NO_PROXY after any other text", async () => {
    await fc.assert(fc.property(fc.string(), fc.ipV4(), (text, address) => isDirect(address, `${text},${address}`)));
  });

  it("prefers proxy-url, and keeps passwords out of errors", () => {
    const server = new URL("https://a.test");
    assert.equal(proxyFor(server, "http://own", { HTTPS_PROXY: "p", NO_PROXY: "*" })?.host, "own");
    assert.equal(proxyFor(server, undefined, { https_proxy: "p", HTTP_PROXY: "q" })?.host, "p");
    assert.throws(() => proxyFor(server, undefined, { HTTPS_PROXY: "ftp://a:secret@p" }), {
      message: "HTTPS_PROXY must be an http, https or socks5 URL",
    });
  });
});
