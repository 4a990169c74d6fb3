import assert from "node:assert/strict";
import { TestDisk } from "@rhea/testkit";
import { createVirtualEnv } from "../testing/virtual-env.js";
import { Ballast } from "./ballast.js";

const MIB = 1 << 20;

describe("the space that a store holds for its next start", () => {
  let disk: TestDisk;
  /** What others have on the volume. */
  let othersBytes: number;

  beforeEach(() => {
    disk = new TestDisk();
    disk.space = async () => ({ freeBytes: freeBytes(), totalBytes: 160 * MIB });
    othersBytes = 0;
  });

  const heldBytes = (): number => [...disk.files.values()].reduce((sum, { bytes }) => sum + bytes.length, 0);
  const freeBytes = (): number => 160 * MIB - othersBytes - heldBytes();
  const ballast = (reserveBytes = 16 * MIB) =>
    new Ballast({ env: createVirtualEnv({ disk }), directory: "data", reserveBytes });

  it("is there at every start on a volume that others keep full @slow", async () => {
    await ballast().grow();
    assert.equal(heldBytes(), 8 * MIB);
    othersBytes = 152 * MIB;
    for (let start = 0; start < 3; start++) {
      assert.equal(freeBytes(), start === 0 ? 0 : 4 * MIB);
      const each = ballast();
      assert.equal(await each.during(() => Promise.resolve(freeBytes())), 8 * MIB);
      assert.equal(heldBytes(), 4 * MIB);
      await each.close();
    }
    othersBytes = 0;
    await ballast().grow();
    assert.equal(heldBytes(), 8 * MIB);
  });

  it("stays where it is while there is enough, and takes no more than a small part of a small volume", async () => {
    const large = ballast(128 * MIB);
    await large.grow();
    assert.equal(heldBytes(), 10 * MIB);
    assert.equal(await large.during(() => Promise.resolve(heldBytes())), 10 * MIB);
    await large.close();
  });

  for (const [totalBytes, expected] of [
    [2 ** 40, [1, 2, 8]],
    [160 * MIB, [8, 8, 8]],
  ] as const) {
    it(`grows ${expected[0] === 1 ? "piece by piece on a roomy" : "at once on a small"} volume @slow`, async () => {
      disk.space = async () => ({ freeBytes: totalBytes - heldBytes(), totalBytes });
      const env = createVirtualEnv({ disk });
      const subject = new Ballast({ env, directory: "data", reserveBytes: 16 * MIB });
      await subject.during(() => Promise.resolve());
      for (const [i, ms] of [10_000, 1_000, 20_000].entries()) {
        await env.time.advance(ms);
        assert.equal(heldBytes() / MIB, expected[i]);
      }
      await subject.close();
    });
  }

  it("is not made without a reserve", async () => {
    await ballast(0).grow();
    assert.equal(heldBytes(), 0);
  });
});
