import assert from "node:assert/strict";
import { RheaError } from "@rhea/common";
import { Command, CommandKind, decodeLoggedCommand, toBytes, type CommandInit } from "@rhea/proto";
import type { StoreEngineOptions } from "../../base/api.js";
import { admitCommand } from "../../service/admit.js";
import { checkCommand } from "./table.js";

const idempotency = { fingerprint: Buffer.alloc(8) };
const encode = (init: CommandInit = {}): Uint8Array =>
  toBytes(Command, {
    kind: CommandKind.CMD_CLAIM,
    clientId: Buffer.alloc(16),
    issuedAt: 2 ** 52,
    idempotency,
    ...init,
  });

describe("a command with an idempotency key", () => {
  it("has no key in an earlier entry", () => {
    const bytes = encode({ kind: CommandKind.CMD_PUT });
    assert.equal(decodeLoggedCommand(bytes, 11).idempotency, null);
  });

  for (const [what, init] of Object.entries({
    "a claim without a key": { idempotency: null },
    "a key without an id": {
      kind: CommandKind.CMD_PUT,
      key: Buffer.from("k"),
      value: Buffer.from("v"),
      clientId: Buffer.alloc(0),
    },
    "a short fingerprint": { idempotency: { fingerprint: Buffer.alloc(7) } },
    "a list": { kind: CommandKind.CMD_PUT_LIST, entries: [{ key: Buffer.from("k") }] },
  }))
    it(`is refused as ${what}`, () =>
      assert.throws(() => checkCommand(Command.decode(encode(init)), 50), { code: "INVALID_ARGUMENT" }));

  it("cannot be claimed by a client", () => {
    const refusal = admitCommand(encode(), undefined, {} as StoreEngineOptions);
    assert.equal(refusal instanceof RheaError && refusal.code, "PERMISSION_DENIED");
  });
});
