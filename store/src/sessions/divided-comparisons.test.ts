import assert from "node:assert/strict";
import { Command, CommandKind } from "@rhea/proto";
import { RegionSessions } from "./region-sessions.js";

const ORIGIN = { featureLevel: 12, user: 0 };

for (const kind of [CommandKind.CMD_COMPARE_AND_PUT_ALL, CommandKind.CMD_COMPARE_AND_WRITE_ALL])
  describe(`a comparison of kind ${kind} that is decided region by region, in a merged region`, () => {
    const part = (...keys: string[]) => {
      const entries = keys.map((key) => ({ key: Buffer.from(key) }));
      const session = { clientId: Buffer.alloc(16, 1), seq: 1, lowestOutstanding: 1, issuedAt: 100 };
      return Command.decode(Command.encode({ kind, entries, ...session }).finish());
    };
    let sessions: RegionSessions;
    beforeEach(() => {
      sessions = new RegionSessions();
      const right = { range: { start: "m", end: "" }, sessions: new RegionSessions(), shiftMs: 0 };
      sessions.absorb({ start: "", end: "m" }, right, 0);
    });

    it("is known on both sides of the old boundary, for its parts after the next split", () => {
      sessions.record(part("a", "n"), Buffer.from("done"), ORIGIN, 0);
      assert.equal(sessions.copy().lookup(part("n")).kind, "duplicate");
    });

    it("is not taken for done because another part of it is, once the boundary is given up", () => {
      sessions.expire({ start: "", end: "" }, 1_000, 2_000);
      sessions.record(part("a"), Buffer.from("done"), ORIGIN, 2_000);
      assert.equal(sessions.lookup(part("n")).kind, "divided");
    });
  });
