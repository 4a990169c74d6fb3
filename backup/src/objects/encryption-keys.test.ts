import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import * as fc from "fast-check";
import { RheaError } from "@rhea/common";
import { parseEncryptionKeys } from "./encryption-keys.js";

const secretOf = (seed: number) => createHash("sha256").update(String(seed)).digest();
const parse = (contents: string | Uint8Array) =>
  parseEncryptionKeys(Buffer.from(contents), "keys").map(({ secret }) => secret);

describe("encryption key files", () => {
  it("accept hex, base64 and raw keys, with any line ending or byte order mark", async () => {
    await fc.assert(
      fc.property(fc.nat().map(secretOf), fc.constantFrom("", "\n", "\r\n", " \n\n"), (secret, end) => {
        const hex = secret.toString("hex") + end;
        const marked = [`\ufeff${hex}`, Buffer.from(`\ufeff${hex}`, "utf16le")];
        for (const file of [secret, hex, hex.toUpperCase(), secret.toString("base64") + end, ...marked]) {
          assert.deepEqual(parse(file), [secret]);
        }
      }),
    );
  });

  it("keep several keys in order", () => {
    const [a, b] = [secretOf(1), secretOf(2)];
    assert.deepEqual(parse(`${a.toString("hex")}\r\n# old\r\n${b.toString("base64")}`), [a, b]);
  });

  it("are refused if empty, or if a key is weak, short or a passphrase", () => {
    assert.throws(() => parse("\n"), /no encryption key/);
    assert.throws(() => parse(`\n${"deadbeef".repeat(8)}`), /keys:2: .* weak/);
    assert.throws(() => parse(secretOf(1).subarray(16)), /the file has 16/);
    for (const text of [secretOf(1).toString("hex", 16), "the quick brown fox jumps over a"]) {
      assert.throws(
        () => parse(text),
        ({ message }: Error) => message.includes("openssl rand") && !message.includes(text),
      );
    }
  });

  it("give INVALID_CONFIG for arbitrary short contents", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 31 }), (bytes) => {
        assert.throws(
          () => parse(bytes),
          (error) => RheaError.from(error).code === "INVALID_CONFIG",
        );
      }),
    );
  });
});
