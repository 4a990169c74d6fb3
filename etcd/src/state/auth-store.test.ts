import assert from "node:assert/strict";
import { PermissionType } from "@rhea/proto/etcd";
import { Rig, keysUpTo } from "../testing/test-cluster.js";

describe("a keyspace's users and roles", () => {
  it("count against the heap, and what many users share is not kept once for each @slow", async () => {
    const rig = await Rig.start();
    const { state } = rig.peer(1).replica;
    const { authStore } = state;
    await rig.at(1).must("RoleAdd", { name: "wide" });
    for (const name of keysUpTo(8)) {
      await rig.at(1).must("UserAdd", { name, options: { noPassword: true } });
      await rig.at(1).must("UserGrantRole", { user: name, role: "wide" });
    }
    const keptCount = () => {
      const first = [...authStore.users.values()].map((user) => ({ user, reach: authStore.permissionsOf(user) }));
      return first.reverse().filter(({ user, reach }) => authStore.permissionsOf(user) === reach).length;
    };
    assert.equal(keptCount(), 8);
    const [permType, rangeEnd] = [PermissionType.READWRITE, Buffer.alloc(0)];
    authStore.saveRole(
      "wide",
      keysUpTo(10_000).map((key) => ({ permType, key: Buffer.from(key), rangeEnd })),
    );
    assert.equal(keptCount(), 1);
    assert.ok(state.heapBytes > 10_000 * 300);
  });
});
