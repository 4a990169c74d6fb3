import assert from "node:assert/strict";
import { RheaError } from "@rhea/common";
import { VirtualTime } from "@rhea/testkit";
import { watchIdentity } from "./identity-watch.js";

describe("the watch on the identity files", () => {
  const unreadable = RheaError.from(Object.assign(new Error("open failed"), { syscall: "open" }));

  for (const [what, second, code] of [
    ["went away while it was read", new RheaError("DISK_LOST", "gone"), "DISK_LOST"],
    ["cannot be read twice", unreadable, "DISK_FAILED"],
  ] as const) {
    it(`says ${code} of a file that ${what}`, async () => {
      const time = new VirtualTime();
      const [findings, told] = [[unreadable, second], [] as string[]];
      const verify = () => Promise.resolve(findings.shift());
      watchIdentity(verify, time.scheduler, (error) => told.push(error.code));
      await time.advance(5_000);
      assert.deepEqual(told, [code]);
    });
  }
});
