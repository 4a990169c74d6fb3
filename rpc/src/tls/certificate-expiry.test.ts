import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { folderPerTest } from "@rhea/testkit";
import { certificate, holder, type Holder } from "../testing/certificates.js";
import { TlsSource, certificateExpiries } from "./tls-source.js";

describe("certificate expiries", () => {
  const at = folderPerTest();
  const [root, middle, leaf] = [holder("root"), holder("middle"), holder("leaf")];
  const until = (year: number, subject: Holder, issuer = subject) => certificate({ ...subject, year }, issuer);
  const years = () =>
    certificateExpiries()
      .filter(([[, file]]) => file.startsWith(at()))
      .map(([[kind], seconds]) => `${kind} ${new Date(1_000 * seconds).getUTCFullYear()}`);

  function sourceOf(chain: string, bundle: string): TlsSource {
    writeFileSync(at("tls.crt"), chain);
    writeFileSync(at("ca.crt"), bundle);
    writeFileSync(at("tls.key"), leaf.keys.privateKey.export({ type: "pkcs8", format: "pem" }));
    return new TlsSource({ caFile: at("ca.crt"), certFile: at("tls.crt"), keyFile: at("tls.key") }, {});
  }

  function yearsOf(chain: string, bundle: string): string[] {
    const release = sourceOf(chain, bundle).retain(() => undefined);
    const found = years();
    release();
    return found;
  }

  it("take the issuer from a bundle, and not an earlier or later CA of the same name", () => {
    const bundle = until(2020, holder("root")) + until(2021, root) + until(2040, root) + until(2045, holder("root"));
    assert.deepEqual(yearsOf(until(2030, leaf, root), bundle), ["certificate 2030", "ca 2040"]);
  });

  it("count an intermediate CA with the file that holds it, and its root too", () => {
    const [own, intermediate] = [until(2035, leaf, middle), until(2031, middle, root)];
    assert.deepEqual(yearsOf(own + intermediate, until(2040, root)), ["certificate 2031", "ca 2040"]);
    assert.deepEqual(yearsOf(own, intermediate + until(2040, root)), ["certificate 2035", "ca 2031"]);
    assert.deepEqual(yearsOf(own, intermediate + until(2029, root)), ["certificate 2035", "ca 2029"]);
  });

  it("take the last CA of a bundle that only verifies others", () => {
    const bundle = until(2041, holder("new")) + until(2020, holder("old"));
    assert.deepEqual(yearsOf(until(2030, leaf, root), bundle), ["certificate 2030", "ca 2041"]);
  });

  it("list a file once, and only while it is in use", () => {
    const releases = [1, 2].map(() => sourceOf(until(2030, leaf, root), until(2040, root)).retain(() => undefined));
    assert.deepEqual(years(), ["certificate 2030", "ca 2040"]);
    for (const release of releases) release();
    assert.deepEqual(years(), []);
  });
});
