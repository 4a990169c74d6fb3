import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { folderPerTest } from "@rhea/testkit";
import { readProcedures } from "./read-procedures.js";

const MODULE = '// é\r\nexport const name = "a", version = 1;\r\nexport function run() { return "text"; }\r\n';
const sha256 = (text: string): string => createHash("sha256").update(text).digest("hex");

describe("readProcedures", () => {
  const at = folderPerTest();
  function digestOf(bytes: Buffer): string | undefined {
    writeFileSync(at("a.mjs"), bytes);
    return readProcedures([at("a.mjs")])[0]?.digest;
  }

  it("keeps the digest of earlier releases with CRLF or a byte order mark", () => {
    for (const bytes of [Buffer.from(MODULE), Buffer.from(`\ufeff${MODULE}`)])
      assert.equal(digestOf(bytes), sha256(bytes.toString()));
  });

  it("reads UTF-16", () => assert.equal(digestOf(Buffer.from(`\ufeff${MODULE}`, "utf16le")), sha256(MODULE)));

  it("refuses Latin-1", () => assert.throws(() => digestOf(Buffer.from(MODULE, "latin1")), /a\.mjs: .*not UTF-8/));
});
