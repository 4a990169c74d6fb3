import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { gunzipSync, gzipSync } from "node:zlib";
import * as fc from "fast-check";
import { createRandom } from "@rhea/testkit";
import { parseEncryptionKeys } from "./encryption-keys.js";
import { objectCodec } from "./object-codec.js";
import { HEADER_BYTES, decodeHeader, encodeHeader } from "./object-header.js";

const VERSION_1 = {
  unencrypted:
    "UkhCSwEBAAAAHgAAAJbBTN3AM/ZLnQAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAQD5ywH4sIAAAAAAAAAyvKLy8afAgA/lRPdpYAAAAwamls",
  encrypted:
    "UkhCSwEDAAAAKgAAAJbBTN3AM/ZLnaqgAHXVIfEVBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBweLrALNj7rH++N005K1pdZGpbOdp7VO9bTshQxy2XFUiJ6JxDi4nPSfIrBtWPH/",
};
const rng = createRandom(1);
const plain = Buffer.from("row".repeat(50));

function withKeys(...seeds: string[]) {
  const keys = seeds.flatMap((seed) => parseEncryptionKeys(createHash("sha256").update(seed).digest(), seed));
  return objectCodec({ encryption: { keys, rng } });
}

describe("the object codec", () => {
  for (const kind of ["unencrypted", "encrypted"] as const) {
    const codec = kind === "encrypted" ? withKeys("old") : objectCodec();
    const stored = Buffer.from(VERSION_1[kind], "base64");

    it(`reads ${kind} objects of format version 1`, async () => {
      assert.deepEqual(await codec.decode("a/b", stored), plain);
    });

    it(`decodes the ${kind} objects that it encodes`, async () =>
      await fc.assert(
        fc.property(fc.string(), fc.uint8Array(), fc.nat(50), async (name, bytes, count) => {
          const body = Buffer.concat(Array.from({ length: count }, () => bytes));
          assert.deepEqual(await codec.decode(name, await codec.encode(name, body)), body);
        }),
      ));

    it(`names every truncation, altered byte and renaming of an ${kind} object, and a newer format`, async () => {
      for (let at = 0; at < stored.length; at++) {
        await assert.rejects(codec.decode("a/b", stored.subarray(0, at)), {
          code: "CORRUPTION",
          message: /a\/b is truncated/,
        });
        await assert.rejects(
          codec.decode(
            "a/b",
            stored.map((byte, i) => (i === at ? byte ^ 2 : byte)),
          ),
          at === 4 ? { code: "VERSION_UNSUPPORTED", message: /version 3/ } : { code: "CORRUPTION", message: /altered/ },
        );
      }
      await assert.rejects(codec.decode("a/b", Buffer.concat([stored, plain])), /altered/);
      await assert.rejects(codec.decode("a/c", stored), /a\/c was renamed/);
    });
  }

  it("encrypts with the first key, decrypts with any, and names a wrong or missing key", async () => {
    const stored = await withKeys("new", "old").encode("a", plain);
    assert.deepEqual(await withKeys("newest", "new").decode("a", stored), plain);
    await assert.rejects(withKeys("old").decode("a", stored), { code: "INVALID_CONFIG", message: /wrong key/ });
    await assert.rejects(objectCodec().decode("a", stored), /no encryption key was given/);
  });

  it("refuses an unencrypted object when it has a key", async () => {
    await assert.rejects(withKeys("old").decode("a", await objectCodec().encode("a", plain)), /is not encrypted/);
  });

  it("encrypts each object differently, and authenticates its name", async () => {
    const codec = withKeys("old");
    const [first, second] = [await codec.encode("a", plain), await codec.encode("a", plain)];
    assert.notDeepEqual(first.subarray(HEADER_BYTES, -16), second.subarray(HEADER_BYTES, -16));
    encodeHeader("b", decodeHeader("a", first)).copy(first);
    await assert.rejects(codec.decode("b", first), /authentication tag/);
  });

  it("compresses only samples of incompressible data", async () => {
    let inputBytes = 0;
    const gzip = (input: Uint8Array) => {
      inputBytes += input.length;
      return gzipSync(input);
    };
    const codec = objectCodec({ zlib: { gzip, gunzip: gunzipSync } });
    const random = rng.bytes(1 << 20);
    assert.equal((await codec.encode("a", random)).length, HEADER_BYTES + random.length + 4);
    assert.ok(inputBytes < random.length / 20);
    assert.ok((await codec.encode("a", random.fill("row", 1 << 19))).length < 0.6 * random.length);
  });

  it("compresses large text with and without repetitions", async () => {
    for (const [uniqueBytes, ratio] of [
      [150_000, 0.8],
      [300, 0.05],
    ] as const) {
      const text = Buffer.alloc(200_000, rng.bytes(uniqueBytes).toString("base64"));
      const stored = await objectCodec().encode("a", text);
      assert.ok(stored.length < ratio * text.length);
      assert.ok(text.equals(await objectCodec().decode("a", stored)));
    }
  });
});
