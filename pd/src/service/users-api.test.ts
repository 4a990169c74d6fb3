import assert from "node:assert/strict";
import { ChangeUserRequest, SetClusterConfigRequest, type SetClusterConfigRequestInit } from "@rhea/proto";
import { header, overWire } from "../testing/requests.js";
import { VirtualCluster } from "../testing/virtual-cluster.js";
import { setClusterConfig } from "./cluster-api.js";
import { changeUser } from "./users-api.js";

describe("a request about users with an unset field", () => {
  const ada = { name: "ada", grants: [{ access: "write" }] };

  it("grants all keys, or removes all users, only if it confirms that", async () => {
    const { sim } = await VirtualCluster.settled(1, 1);
    const put = (allKeys: Record<string, string>) =>
      changeUser(sim.leading, overWire(ChangeUserRequest, { header, put: ada, allKeys }), 0);
    const set = (request: SetClusterConfigRequestInit, role: "admin" | "operator" = "admin") =>
      setClusterConfig(sim.leading, overWire(SetClusterConfigRequest, request), { clusterId: 1, role, name: "me" }, 0);
    const count = () => sim.leading.cluster.settings.users.length;

    for (const allKeys of [{}, { ada: "read" }, { grace: "write" }]) {
      await assert.rejects(put(allKeys), /a prefix is empty/);
      await assert.rejects(set({ config: { users: { list: [ada] } }, allKeys }), /a prefix is empty/);
    }
    await put({ ada: "write" });
    await assert.rejects(set({ config: { users: {} } }), /only with no_users/);
    assert.equal(count(), 1);
    await set({ config: { users: {} }, noUsers: true });
    assert.equal(count(), 0);
    // As the operator of 0.5.0 sends it.
    await set({ config: { users: { list: [ada] } } }, "operator");
    assert.equal(count(), 1);
  });
});
