import assert from "node:assert/strict";
import { createRandom } from "@rhea/testkit";
import { maskedCrc32c } from "./crc32c.js";

const masked = (crc: number) => (((crc >>> 15) | (crc << 17)) + 0xa282ead8) >>> 0;

function bitByBit(bytes: Uint8Array): number {
  let crc = -1;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0);
  }
  return ~crc;
}

describe("LevelDB's checksum", () => {
  it("matches the examples of RFC 3720", () => {
    assert.equal(maskedCrc32c(Buffer.alloc(32), 0, 32), masked(0x8a9136aa));
    assert.equal(maskedCrc32c(Buffer.alloc(32, 0xff), 0, 32), masked(0x62a8ab43));
  });

  it("matches the definition at every length and alignment", () => {
    const random = createRandom(Number(process.env["RHEA_TEST_SEED"]));
    for (let length = 0; length < 100; length++) {
      const bytes = random.bytes(120).subarray(random.int(8));
      const start = random.int(8);
      assert.equal(maskedCrc32c(bytes, start, start + length), masked(bitByBit(bytes.subarray(start, start + length))));
    }
  });
});
