import assert from "node:assert/strict";
import { silentLogger } from "@rhea/common";
import { QuotaState, User, type QuotaStateInit } from "@rhea/proto";
import { createVirtualEnv } from "../testing/virtual-env.js";
import { UserCache } from "./user-cache.js";

describe("the users of a store that restarts without PD", () => {
  it("stay over their quota until PD has said otherwise", async () => {
    const { disk, time } = createVirtualEnv();
    await time.finish(disk.mkdir("data"));
    let users = new UserCache(disk, "data", silentLogger);
    users.update([User.decode(User.encode({ name: "ada", quotaBytes: 100 }).finish())]);
    const errorAfterRestart = async (state: QuotaStateInit) => {
      users.updateQuotas(QuotaState.decode(QuotaState.encode(state).finish()));
      await time.advance(1_000);
      users = new UserCache(disk, "data", silentLogger);
      await time.finish(users.load());
      return users.permissionsOf("ada")?.quotaError?.code;
    };
    assert.equal(await errorAfterRestart({ overQuota: [{ name: "ada", bytes: 200 }] }), "QUOTA_EXCEEDED");
    assert.equal(await errorAfterRestart({ undecided: ["ada"] }), "QUOTA_EXCEEDED");
    assert.equal(await errorAfterRestart({}), undefined);
  });
});
