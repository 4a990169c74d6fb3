/**
 * PD's members under real processes: they join, lead, fail, leave and come back, and no id is given twice. Runs the
 * built programs.
 */
import assert from "node:assert/strict";
import type { Admin, PdMemberInfo } from "@rhea/client";
import { connectAdmin } from "@rhea/client/env-node";
import { grpcNet } from "@rhea/rpc";
import { RheaError, callOnce, type RpcChannel } from "@rhea/common";
import { PdMethods } from "@rhea/proto";
import { folderPerTest } from "@rhea/testkit";
import { launchMember, ready, stopAll, type Member } from "./harness/members.js";
import { killAll, until } from "./harness/process.js";

describe("PD's members @long", function () {
  this.timeout(120_000);
  let admin: Admin | undefined;
  const members = new Map<string, Member>();
  /** Drawn by the first member, learned by the others. */
  let clusterId = 0;

  const launchPd = (name: string, join: readonly string[], address?: string) =>
    launchMember("pd", at(name), join.length === 0 ? [] : ["--join", join.join(",")], address);
  const start = async (name: string, join: readonly string[] = [], address?: string): Promise<Member> => {
    const member = await ready(launchPd(name, join, address));
    if (members.size === 0) clusterId = member.id;
    assert.equal(member.id, clusterId);
    members.set(name, member);
    return member;
  };
  const addresses = () => [...members.values()].map(({ address }) => address);
  const calls = (): Admin => (admin ??= connectAdmin({ pd: addresses() }));
  const settled = (names: readonly string[]): Promise<PdMemberInfo[]> =>
    until(`members ${names.join(", ")}, all voters and well`, async () => {
      const list = await calls().members();
      const isThere =
        list
          .map(({ name }) => name)
          .sort()
          .join() === [...names].sort().join();
      return isThere && list.every(({ isVoter, isHealthy }) => isVoter && isHealthy) ? list : undefined;
    });
  const leaderOf = (list: readonly PdMemberInfo[]): Member => {
    const name = list.find(({ isLeader }) => isLeader)?.name ?? "";
    const member = members.get(name);
    assert.ok(member !== undefined, `no leader among ${list.map((one) => one.name).join()}`);
    return member;
  };

  /** Asks one member for an id. Returns its error if it does not lead. */
  const allocateAt = async (address: string): Promise<number | RheaError> => {
    try {
      const request = { header: { clusterId }, count: 1 };
      return (await callOnce(grpcNet(), address, PdMethods.AllocId, request, 20_000)).firstId;
    } catch (error) {
      if (error instanceof RheaError && error.code === "PD_NOT_LEADER") return error;
      throw error;
    }
  };
  const allocated = (): Promise<number> =>
    until("an id from the leader", async () => {
      const answer = await allocateAt(leaderOf(await calls().members()).address);
      return typeof answer === "number" ? answer : undefined;
    });

  beforeEach(async () => {
    const { address } = await start("pd-0");
    await Promise.all([start("pd-1", [address]), start("pd-2", [address])]);
    await settled(["pd-0", "pd-1", "pd-2"]);
  });
  afterEach(async () => {
    admin?.close();
    admin = undefined;
    members.clear();
    await killAll();
  });
  const at = folderPerTest();

  it("give no id twice while the leader is killed again and again, and while it moves", async () => {
    await until("a follower refuses, and names the leader", async () => {
      const { address } = leaderOf(await calls().members());
      const answer = await allocateAt(addresses().find((other) => other !== address) ?? "");
      return answer instanceof RheaError && answer.details.leader?.address === address;
    });

    const net = grpcNet();
    const given = new Set<number>();
    let isOver = false;
    const allocate = async (): Promise<void> => {
      let connection: RpcChannel | undefined;
      for (let turn = 0; !isOver;) {
        connection ??= net.connect(addresses()[turn % members.size] ?? "");
        try {
          const request = { header: { clusterId }, count: 7 };
          const { firstId, count } = await connection.unary(PdMethods.AllocId, request, { timeoutMs: 2_000 });
          for (let id = firstId; id < firstId + count; id++) {
            assert.ok(!given.has(id), `id ${id} was given twice`);
            given.add(id);
          }
        } catch (thrown) {
          if (!(thrown instanceof RheaError)) throw thrown;
          connection.close();
          connection = undefined;
          turn++;
        }
      }
      connection?.close();
    };
    const working = Promise.all([allocate(), allocate()]);
    for (let round = 0; round < 2; round++) {
      const before = given.size;
      const victim = leaderOf(await settled(["pd-0", "pd-1", "pd-2"]));
      await victim.process.stop("SIGKILL");
      await until("ids from the next leader", async () => given.size > before + 500);
      // It comes back elsewhere: with another port.
      await start(victim.name, addresses());
    }
    const { name } = leaderOf(await settled(["pd-0", "pd-1", "pd-2"]));
    const next = ["pd-0", "pd-1", "pd-2"].find((one) => one !== name) ?? "";
    // An election can undo a transfer at once.
    await until(`${next} leads`, async () => {
      await calls().transferPdLeader(next);
      return leaderOf(await settled(["pd-0", "pd-1", "pd-2"])).name === next;
    });
    const size = given.size;
    await until("ids after the transfer", async () => given.size > size + 100);
    isOver = true;
    await working;
    assert.ok(given.size > 1_000);
  });

  it("are removed while they lead or are away, never below the majority, exit for good, and others take their places", async () => {
    const leader = leaderOf(await calls().members());
    await calls().removeMember(leader.name);
    assert.equal((await leader.process.ended).code, 7);
    members.delete(leader.name);
    const left = [...members.keys()].sort();
    await settled(left);
    await calls().removeMember(leader.name);

    await start("pd-3", addresses());
    await settled([...left, "pd-3"]);
    const away = members.get(left.find((name) => name !== leader.name) ?? "");
    assert.ok(away !== undefined);
    await away.process.stop("SIGKILL");
    members.delete(away.name);
    await calls().removeMember(away.name);
    const back = launchPd(away.name, addresses());
    const { code, err } = await back.ended;
    assert.equal(code, 7);
    assert.match(err, /STALE_IDENTITY.*removed from the cluster/);

    await start("pd-4", addresses());
    const names = [...members.keys()].sort();
    const heir = leaderOf(await settled(names));
    const [silent, other] = names.filter((name) => name !== heir.name);
    members.get(silent ?? "")?.process.kill("SIGKILL");
    await until("the leader notices", async () =>
      (await calls().members()).some(({ name, isHealthy }) => name === silent && !isHealthy),
    );
    await assert.rejects(calls().removeMember(other ?? ""), (error: RheaError) => {
      assert.equal(error.code, "OPERATION_REFUSED");
      assert.match(error.message, /of the 2 voters left 1 would be live, 2 are needed/);
      return true;
    });
    await calls().removeMember(silent ?? "");
  });

  it("are followed by a store that knew only one of them, at once and without it ever being down", async () => {
    const first = leaderOf(await calls().members());
    const store = launchMember("store", at("s-0"), ["--pd", first.address, "--log-level", "error"]);
    await store.says(/ready: store/);
    const isConnected = async () => (await calls().stores())[0]?.connected;
    await until("the store's heartbeats", isConnected);
    await calls().setClusterConfig({ logLevel: "info" });
    await first.process.stop("SIGKILL");
    await until("the next leader", async () => (await calls().stores()).at(0));
    const leadingSince = performance.now();
    await until("the store's heartbeats at the next leader", async () => {
      const [info] = await calls().stores();
      assert.equal(info?.store?.state, 0);
      return info.connected;
    });
    const tookMs = performance.now() - leadingSince;
    assert.ok(tookMs < 3_000, `the store took ${Math.round(tookMs)} ms`);
    // It was told to log more than errors, and loses PD once more: that it says.
    members.delete(first.name);
    await start(first.name, addresses());
    const second = leaderOf(await settled(["pd-0", "pd-1", "pd-2"]));
    second.process.kill("SIGKILL");
    await store.says(/warn .*heartbeats to PD are failing/);
  });

  it("all start again, by SIGTERM and by kill -9, and go on", async () => {
    for (const signal of ["SIGTERM", "SIGKILL"] as const) {
      const before = [...members.values()];
      const last = await allocated();
      for (const code of await stopAll(before, signal)) assert.equal(code, signal === "SIGTERM" ? 0 : signal);
      await Promise.all(before.map(({ name, address }) => start(name, [], address)));
      await settled([...members.keys()].sort());
      assert.ok((await allocated()) > last);
    }
  });
});
