import assert from "node:assert/strict";
import { KeyspaceAction } from "@rhea/proto";
import { compareSync, hashSync } from "bcryptjs";
import { Rig } from "../testing/test-cluster.js";

const base64 = (text: string): string => Buffer.from(text).toString("base64");

async function withRoot(given: { password?: string; hashedPassword?: string }, started?: Rig): Promise<Rig> {
  const rig = started ?? (await Rig.start());
  await rig.at(1).must("UserAdd", { name: "root", ...given });
  await rig.at(1).must("UserGrantRole", { user: "root", role: "root" });
  await rig.at(1).must("AuthEnable", {});
  return rig;
}

const logIn = async (rig: Rig, password: string, storeId = 1) =>
  (await rig.at(storeId).ask("Authenticate", { name: "root", password })).token;

function snapshotHash(rig: Rig): string {
  const { authStore, record } = rig.peer(1).replica.state;
  return Buffer.from(authStore.toImage(record).users[0]!.password).toString("latin1");
}

describe("password hashes", function () {
  this.timeout(20_000);

  it("are accepted in each version of bcrypt", async () => {
    for (const version of ["2a", "2b", "2y"]) {
      const rig = await withRoot({ hashedPassword: base64(hashSync("pä", 4).replace("2b", version)) });
      assert.ok(await logIn(rig, "pä"));
      assert.equal(await logIn(rig, "pa"), undefined);
    }
  });

  it("are refused when malformed or too costly", async () => {
    const [rig, hash] = [await Rig.start(), hashSync("pw", 4)];
    const add = async (text: string, password = "") =>
      (await rig.at(1).ask("UserAdd", { name: "ada", password, hashedPassword: base64(text) })).error ?? "";
    assert.match(await add(hash.slice(0, 48)), /not a bcrypt hash/);
    assert.match(await add(hash.replace("04", "11")), /cost 11 \(allowed: 4 to 10\)/);
    assert.match(await add(hash, "pw"), /only one of them/);
  });

  it("cover all of a password that is too long for bcrypt @slow", async () => {
    const rig = await withRoot({ password: "x".repeat(73) });
    assert.ok(await logIn(rig, "x".repeat(73)));
    assert.equal(await logIn(rig, "x".repeat(72)), undefined);
  });

  for (const storeId of [1, 3, 4])
    it(`gain a bcrypt hash at the first login at store ${storeId} after an upgrade, and tokens stay valid @slow`, async () => {
      // An early release hashed with scrypt, and added nothing at a login.
      const rig = await Rig.start();
      const { passwords } = rig.peer(1).replica;
      const hashAs = passwords.hash.bind(passwords);
      passwords.hash = (outbox, password) => hashAs(outbox, password, "scrypt");
      await withRoot({ password: "pw" }, rig);
      passwords.hash = hashAs;
      for (const { replica } of rig.log.peers.values()) replica.rehashing.add("root");
      const token = await logIn(rig, "pw", storeId);
      for (const { replica } of rig.log.peers.values()) replica.rehashing.clear();
      assert.equal(await logIn(rig, "wrong", storeId), undefined);
      assert.equal(snapshotHash(rig).length, 48);
      assert.ok(await logIn(rig, "pw", storeId));
      assert.ok(compareSync("pw", snapshotHash(rig)));
      const hash = hashSync("new", 4);
      await rig.at(1).must("UserChangePassword", { name: "root", hashedPassword: base64(hash) }, { token });
      assert.equal(snapshotHash(rig), hash);
    });

  it("can be replaced by the cluster's administrator, which ends the user's tokens", async () => {
    const rig = await withRoot({ hashedPassword: base64(hashSync("pw", 4)) });
    const token = await logIn(rig, "pw");
    const request = { action: KeyspaceAction.KEYSPACE_SET_PASSWORD, user: "root", passwordHash: hashSync("new", 4) };
    await assert.rejects(rig.manage({ ...request, user: "ada" }), /no user "ada"/);
    await assert.rejects(rig.manage({ ...request, passwordHash: "new" }), /not a bcrypt hash/);
    await rig.manage(request);
    assert.match((await rig.at(1).ask("Range", { key: "a" }, { token })).error ?? "", /invalid auth token/);
    assert.equal(await logIn(rig, "pw"), undefined);
    assert.ok(await logIn(rig, "new"));
  });
});
