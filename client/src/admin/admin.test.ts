import assert from "node:assert/strict";
import { RheaError, unknownCall, type RpcServer } from "@rhea/common";
import { KvMethods, PdMethods, type StoreRequest } from "@rhea/proto";
import { createRandom, TestNet, VirtualTime } from "@rhea/testkit";
import { createAdmin } from "../client.js";
import type { Admin } from "./admin.js";

interface Members {
  readonly time: VirtualTime;
  readonly net: TestNet;
  readonly admin: Admin;
  /** Which member got which request, in order. */
  readonly asked: { member: string; request: StoreRequest }[];
  leader: string;
}

/** A new process at the address, in the place of any that is there. */
async function listen(net: TestNet, address: string): Promise<RpcServer> {
  net.kill(address);
  const server = net.of(address).createServer();
  await server.listen(address);
  return server;
}

/** Members pd-0..pd-2, of which the client knows the first two. */
async function makeMembers(): Promise<Members> {
  const time = new VirtualTime();
  const net = new TestNet(time, 0);
  const environment = { net: net.of("client"), clock: time.clock, scheduler: time.scheduler, rng: createRandom(5) };
  const admin = createAdmin({ pd: ["pd-0:1", "pd-1:1"], clusterId: 9 }, environment);
  const members: Members = { time, net, admin, asked: [], leader: "pd-0:1" };
  for (const member of ["pd-0:1", "pd-1:1", "pd-2:1"]) {
    const server = await listen(net, member);
    server.unary(PdMethods.DrainStore, async (request) => {
      members.asked.push({ member, request });
      if (member === members.leader) return { store: { store: { storeId: request.storeId } } };
      const details = members.leader === "" ? {} : { leader: { peerId: 1, storeId: 0, address: members.leader } };
      throw new RheaError("PD_NOT_LEADER", `${member} does not lead`, { details });
    });
  }
  return members;
}

describe("administration", () => {
  it("advises an upgrade of a store that does not know a call", async () => {
    const { time, net, admin } = await makeMembers();
    const store = await listen(net, "old:1");
    store.unary(KvMethods.Reclaim, () => Promise.reject(unknownCall("Reclaim")));
    await assert.rejects(time.finish(admin.reclaim("old:1")), /upgrade the server at old:1/);
  });

  it("sends no setting that encoding would wrap into another number", async () => {
    const { admin } = await makeMembers();
    for (const config of [
      { replicas: 2 ** 32 + 1 },
      { leaderBalanceLimit: 2 ** 32 },
      { maxDownTimeMs: -1 },
      { replicas: 1.5 },
    ])
      await assert.rejects(admin.setClusterConfig(config), {
        code: "INVALID_ARGUMENT",
        message: /allowed: a whole number/,
      });
  });

  it("waits a moment for the half of a split that PD has not heard of, and not for ever", async () => {
    const { admin, net, time } = await makeMembers();
    const half = (regionId: number, start: string) => ({ region: { regionId, startKey: Buffer.from(start) } });
    const responses = [[], [half(3, "x")], [half(2, "m")]];
    const server = await listen(net, "pd-0:1");
    server.unary(PdMethods.ScanRegions, () => Promise.resolve({ routes: responses.shift() ?? [] }));
    const first = async () =>
      (await time.finish(admin.regions({ startKey: "p", limit: 1 }))).routes[0]?.region?.regionId;
    assert.deepEqual([await first(), await first()], [2, undefined]);
  });

  it("asks for the regions of a prefix", async () => {
    const { admin, net, time } = await makeMembers();
    const bounds: string[] = [];
    (await listen(net, "pd-0:1")).unary(PdMethods.ScanRegions, ({ startKey, endKey }) => {
      bounds.push(Buffer.from(startKey).toString(), Buffer.from(endKey).toString());
      return Promise.resolve({ routes: [{ region: { regionId: 2 } }] });
    });
    await time.finish(admin.regions({ prefix: "user/" }));
    assert.deepEqual(bounds, ["user/", "user0"]);
  });

  it("names cluster and origin and returns what PD says", async () => {
    const { admin, asked, time } = await makeMembers();
    const store = await time.finish(admin.drainStore(3, { origin: "operator" }));
    assert.equal(store.store?.storeId, 3);
    assert.equal(asked[0]?.request.header?.clusterId, 9);
    assert.equal(asked[0].request.origin, "operator");
  });

  it("sends labels for a store and returns it with them", async () => {
    const { admin, net, time } = await makeMembers();
    const server = await listen(net, "pd-0:1");
    server.unary(PdMethods.SetStoreLabels, (request) =>
      Promise.resolve({ store: { store: { storeId: request.storeId, labels: request.labels, name: request.origin } } }),
    );
    net.kill("pd-1:1");
    const { store } = await time.finish(admin.setStoreLabels(3, { zone: "a" }, { origin: "operator" }));
    assert.deepEqual([store?.storeId, store?.labels, store?.name], [3, { zone: "a" }, "operator"]);
  });

  it("follows the hint to a member that it did not know, and stays there", async () => {
    const members = await makeMembers();
    members.leader = "pd-2:1";
    await members.time.finish(members.admin.drainStore(3));
    await members.time.finish(members.admin.drainStore(4));
    assert.deepEqual(
      members.asked.map(({ member }) => member),
      ["pd-0:1", "pd-2:1", "pd-2:1"],
    );
  });

  it("goes to another member when one is down, and waits out an election", async () => {
    const members = await makeMembers();
    members.net.kill("pd-0:1");
    members.leader = "";
    const drain = members.admin.drainStore(3);
    await members.time.advance(1_500);
    members.leader = "pd-1:1";
    await members.time.finish(drain);
    assert.ok(members.time.nowMs < 2_500, String(members.time.nowMs));
  });

  it("remembers the members that PD names, for when those it was given are gone", async () => {
    const members = await makeMembers();
    const { net, time, admin } = members;
    const server = await listen(net, "pd-0:1");
    const list = ["pd-0:1", "pd-1:1", "pd-2:1"].map((address, i) => ({
      memberId: i + 1,
      name: `pd-${i}`,
      address,
      leader: i === 0,
      voter: true,
      healthy: true,
      state: "member",
    }));
    server.unary(PdMethods.GetMembers, async () => ({ members: list }));
    const [first] = await time.finish(admin.members());
    assert.deepEqual([first?.name, first?.isLeader, first?.isVoter, first?.state], ["pd-0", true, true, "member"]);
    for (const gone of ["pd-0:1", "pd-1:1"]) net.kill(gone);
    members.leader = "pd-2:1";
    await time.finish(admin.drainStore(3));
    assert.equal(members.asked.at(-1)?.member, "pd-2:1");
  });

  it("gives up in time and says what it tried", async () => {
    const { admin, net, time } = await makeMembers();
    for (const member of ["pd-0:1", "pd-1:1"]) net.kill(member);
    await assert.rejects(time.finish(admin.drainStore(3, { timeoutMs: 700 })), (error: RheaError) => {
      assert.equal(error.code, "DEADLINE_EXCEEDED");
      assert.match(error.message, /pd-0:1, pd-1:1.*UNAVAILABLE/);
      return true;
    });
    assert.ok(time.nowMs <= 700);
  });

  it("names what is wrong, not the last attempt, which had no time left", async () => {
    const { admin, net, time } = await makeMembers();
    for (const member of ["pd-0:1", "pd-1:1"]) net.kill(member);
    const call = assert.rejects(time.finish(admin.drainStore(3, { timeoutMs: 700 })), /last error: UNAVAILABLE/);
    time.scheduler.setTimer(500, () => {
      for (const member of ["pd-0:1", "pd-1:1"]) net.cut("client", member);
    });
    await call;
  });

  for (const code of ["OPERATION_REFUSED", "KEY_NOT_IN_REGION"] as const) {
    it(`does not repeat what PD refuses with ${code}`, async () => {
      const { admin, net, time } = await makeMembers();
      const server = await listen(net, "pd-0:1");
      let asked = 0;
      server.unary(PdMethods.AddOperation, async () => {
        asked++;
        throw new RheaError(code, "region 5 will not do");
      });
      await assert.rejects(time.finish(admin.addOperation({ kind: "split", regionId: 5, splitKey: "z" })), { code });
      assert.equal(asked, 1);
    });
  }

  /** A PD of cluster `clusterId`, which says so as the real one does. */
  async function serve(net: TestNet, address: string, clusterId: number, asked: string[]): Promise<void> {
    const server = await listen(net, address);
    const check = (header: { readonly clusterId: number } | null) => {
      if (header?.clusterId !== clusterId)
        throw new RheaError("CLUSTER_MISMATCH", `this PD serves cluster ${clusterId}`);
    };
    server.unary(PdMethods.ClusterInfo, async ({ header }) => {
      if ((header?.clusterId ?? 0) !== 0) check(header);
      return { clusterId };
    });
    server.unary(PdMethods.DrainStore, async ({ header, storeId }) => {
      check(header);
      asked.push(address);
      return { store: { store: { storeId } } };
    });
  }

  function unnamed(net: TestNet, time: VirtualTime, clusterId?: number): Admin {
    const environment = { net: net.of("client"), clock: time.clock, scheduler: time.scheduler, rng: createRandom(5) };
    return createAdmin({ pd: ["a:1", "b:1"], ...(clusterId === undefined ? {} : { clusterId }) }, environment);
  }

  it("belongs to the cluster that answered first, also when another one gets its address", async () => {
    const time = new VirtualTime();
    const net = new TestNet(time, 0);
    const asked: string[] = [];
    await serve(net, "a:1", 5, asked);
    const admin = unnamed(net, time);
    await time.finish(admin.drainStore(3));
    net.kill("a:1");
    await serve(net, "a:1", 6, asked);
    await serve(net, "b:1", 5, asked);
    await time.finish(admin.drainStore(3));
    assert.deepEqual(asked, ["a:1", "b:1"]);
  });

  it("says at once which clusters answer where when its own is at none of the addresses", async () => {
    const time = new VirtualTime();
    const net = new TestNet(time, 0);
    await serve(net, "a:1", 5, []);
    await serve(net, "b:1", 6, []);
    await assert.rejects(time.finish(unnamed(net, time, 7).drainStore(3)), (error: RheaError) => {
      assert.equal(error.code, "CLUSTER_MISMATCH");
      assert.match(error.message, /a:1: this PD serves cluster 5; b:1: this PD serves cluster 6/);
      return true;
    });
    assert.ok(time.nowMs < 500, String(time.nowMs));
  });
});
