import assert from "node:assert/strict";
import { EMPTY_BYTES } from "@rhea/common";
import { KeyspaceAction as Action, KeyspaceState } from "@rhea/proto";
import type { Permission } from "@rhea/proto/etcd";
import type { Row } from "../host.js";
import type { ImageAuth } from "../image.js";
import { ALL, Rig, keysUpTo } from "../testing/test-cluster.js";
import { loadKeyspace, type LoadSource, type LoadTarget } from "./load-keyspace.js";
import { readKeyspaceRows } from "./read-rows.js";

/** Loads the keyspace `b`. Its users are sent twice, as after a lost response. */
function load(rig: Rig, source: LoadSource) {
  const manage: Rig["manage"] = (request) => rig.beginManaging({ ...request, name: "b" });
  const target: LoadTarget = {
    create: (_, keyspace) => manage({ ...keyspace, action: Action.KEYSPACE_CREATE }),
    loadAuth: (_, auth) => Promise.all([1, 2].map(() => manage({ auth, action: Action.KEYSPACE_LOAD_AUTH }))),
    load: (_, rows) => manage({ ...rows, action: Action.KEYSPACE_LOAD }),
    replay: (_, batch) => manage({ ...batch, action: Action.KEYSPACE_REPLAY }),
    open: (_, revision) => manage({ revision, action: Action.KEYSPACE_OPEN }),
    delete: async () => {
      await manage({ action: Action.KEYSPACE_DELETE });
    },
  };
  return rig.time.finish(loadKeyspace(target, "b", source, { bumpRevision: 100 }));
}

async function rowsOf(rig: Rig): Promise<Row[]> {
  const [walk, rows] = [rig.peer(1).rows.scan(""), [] as Row[]];
  for (let slice; (slice = await rig.time.finish(walk.next())).length > 0;) rows.push(...slice);
  return rows;
}

const onlyAuth = (auth: Partial<ImageAuth>): LoadSource => ({
  auth: { isEnabled: true, revision: 1, users: [], roles: [], ...auth },
  keyCount: 0,
  leases: [],
  keys: () => [],
  finish: async () => 1,
});
const user = (name: string, hash = "") => ({ name, password: Buffer.from(hash), roles: [], options: null });
const READ_A: Permission = { permType: 0, key: Buffer.from("a"), rangeEnd: EMPTY_BYTES };

describe("loading a keyspace", function () {
  this.timeout(20_000);

  it("copies the live keys, leases and users , but no tokens @slow", async () => {
    const rig = await Rig.start();
    const [source, copy, root] = [rig.at(1), rig.at(2, "b"), { name: "root", password: "pw" }];
    await source.fill(keysUpTo(5_500));
    await source.must("LeaseGrant", { id: -5n, ttl: 600 });
    await source.must("Put", { key: "k00001", value: "new", lease: -5n });
    await source.must("DeleteRange", { key: "k00002" });
    const before = await source.must("Range", ALL);
    await source.must("UserAdd", root);
    await source.must("UserGrantRole", { user: "root", role: "root" });
    await source.must("AuthEnable", {});
    const old = await source.must("Authenticate", root);
    const rows = await rowsOf(rig);
    const { info } = await load(rig, (await readKeyspaceRows(() => rows))!);
    assert.equal(info.revision, before.header!.revision! + 100);
    assert.match((await copy.ask("Range", ALL)).error ?? "", /user name is empty/);
    assert.match((await copy.ask("Range", ALL, { token: old.token })).error ?? "", /invalid auth token/);
    const { token } = await copy.must("Authenticate", root);
    assert.deepEqual((await copy.must("Range", ALL, { token })).kvs, before.kvs);

    assert.equal(await readKeyspaceRows(() => []), undefined);
    await assert.rejects(
      readKeyspaceRows(() => rows.filter(({ key }) => key !== "m")),
      /record is missing/,
    );
    await assert.rejects(
      readKeyspaceRows(() => [...rows].reverse()),
      /out of order/,
    );
  });

  it("never serves when its users and roles cannot be loaded @slow", async () => {
    const cases: [Partial<ImageAuth>, RegExp][] = [
      [{ users: [user("ada", `$2a$31$${"a".repeat(53)}`)] }, /user "ada" has bcrypt cost 31/],
      [{ users: [user("ada"), user("ada")] }, /repeated/],
      [{ users: keysUpTo(6_000).map((name) => user(name)) }, /may take 1048576 bytes/],
      [{ roles: [{ name: "r", permissions: Array.from({ length: 2_049 }, () => READ_A) }] }, /2048 permissions/],
    ];
    for (const [auth, why] of cases) {
      const rig = await Rig.start();
      await assert.rejects(load(rig, onlyAuth(auth)), why);
      assert.notEqual((await rig.manage({ name: "b" })).state, KeyspaceState.KEYSPACE_SERVING);
    }
  });

  it("drops permissions that grant nothing in etcd", async () => {
    const rig = await Rig.start();
    const unknownType = { ...READ_A, permType: 7 } as unknown as Permission;
    const permissions = [{ ...READ_A, key: EMPTY_BYTES, rangeEnd: Buffer.from("z") }, unknownType, READ_A];
    await load(rig, onlyAuth({ isEnabled: false, roles: [{ name: "r", permissions }] }));
    assert.deepEqual((await rig.at(1, "b").must("RoleGet", { name: "r" })).perm, [{ key: "a" }]);
  });
});
