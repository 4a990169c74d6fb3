import assert from "node:assert/strict";
import { CommandKind } from "@rhea/proto";
import { bytes, execute, get, open } from "../testing/test-engine.js";

describe("a command with a large value, which is applied in steps", () => {
  async function outcomes(size: number) {
    const subject = await open();
    const [key, a, b] = [bytes("k"), Buffer.alloc(size, "a"), Buffer.alloc(size, "b")];
    const commands = [
      { kind: CommandKind.CMD_PUT_IF_ABSENT, key, value: a },
      { kind: CommandKind.CMD_PUT_IF_ABSENT, key, value: b },
      { kind: CommandKind.CMD_COMPARE_AND_PUT, key, expect: b, value: b },
      { kind: CommandKind.CMD_GET_AND_PUT, key, value: b },
      { kind: CommandKind.CMD_COMPARE_AND_PUT, key, expect: b },
      { kind: CommandKind.CMD_COMPARE_AND_PUT_ALL, entries: [{ key, value: a }] },
    ];
    const seen = [];
    for (const command of commands) {
      const { applied, revision, value } = await execute(subject, command);
      seen.push([applied, revision, value?.at(-1), (await get(subject, "k"))?.at(-1)]);
    }
    return seen;
  }

  it("has the results and revisions of one with a small value, as on replicas of earlier versions @slow", async () => {
    assert.deepEqual(await outcomes(3 << 20), await outcomes(1));
  });
});
