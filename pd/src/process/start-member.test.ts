import { strict as assert } from "node:assert";
import { RheaError, silentLogger, retry, callOnce, type RpcMethod } from "@rhea/common";
import {
  MIN_LEVEL,
  FEATURE_LEVEL,
  PdMethods,
  StoreState,
  type PdMember,
  type PdToStore,
  type StoreInit,
} from "@rhea/proto";
import { openMemoryKv } from "@rhea/store";
import {
  createProcessTime,
  createRandom,
  createSimDisk,
  createSimNet,
  createPartitions,
  pickLoad,
  polling,
  VirtualTime,
  type SimDisk,
} from "@rhea/testkit";
import { DEFAULT_SETTINGS } from "../cluster/index.js";
import { startMember, type RunningPd } from "./start-member.js";

const header = { clusterId: 3 };

/** Members on virtual time, each on a machine of its name. */
class Group {
  readonly time = new VirtualTime();
  readonly until = polling(this.time.scheduler, 10_000);
  readonly #random = createRandom(Number(process.env["RHEA_TEST_SEED"]));
  readonly #network = createSimNet(this.time, this.#random);
  readonly partitions = createPartitions(this.#network);
  readonly outside = this.#network.processNet("outside").net;
  readonly disks = new Map<string, SimDisk>();
  readonly running = new Map<string, RunningPd>();
  readonly levels = new Map<string, string>();
  readonly fatal = new Map<string, RheaError>();

  async start(
    name: string,
    options: { join?: boolean; featureLevel?: number; isExpected?: boolean; address?: string } = {},
  ): Promise<RunningPd> {
    const rng = this.#random;
    const time = createProcessTime(this.time, rng, { rate: 1, wallOffsetMs: 0, load: pickLoad(rng) });
    const network = this.#network.processNet(name, time);
    const drive = this.disks.getOrInsertComputed(name, () => createSimDisk(this.time, rng));
    const disk = drive.view(time);
    const pd = await startMember(
      {
        ...header,
        name,
        address: options.address ?? `${name}:0`,
        advertiseAddress: undefined,
        dataDir: "/pd",
        join: options.join === true ? [...this.running.values()].map(({ address }) => address) : [],
        isExpected: options.isExpected ?? false,
        settings: DEFAULT_SETTINGS,
        version: "test",
        featureLevel: options.featureLevel ?? MIN_LEVEL,
      },
      {
        env: { clock: time.clock, scheduler: time.scheduler, rng, disk, net: network.net, logger: silentLogger },
        openKv: (directory) => openMemoryKv({ disk, directory }),
        openStatus: async () => ({ address: "", close: async () => undefined }),
        onFatal: (error) => this.fatal.set(name, error),
        onLogLevel: (level) => this.levels.set(name, level),
      },
    );
    this.running.set(name, { ...pd, close: () => pd.close().then(() => network.kill()) });
    return pd;
  }

  async startThree(): Promise<void> {
    for (const name of ["a", "b", "c"]) {
      const { ready } = await this.start(name, { join: true });
      await ready;
    }
    await this.settled(3);
  }

  async stop(name: string): Promise<void> {
    const pd = this.running.get(name);
    this.running.delete(name);
    await pd?.close();
  }

  async ask<ReqInit, Req, ResInit, Res>(
    name: string,
    method: RpcMethod<ReqInit, Req, ResInit, Res>,
    request: ReqInit,
  ): Promise<Res> {
    return callOnce(this.outside, this.running.get(name)?.address ?? "", method, request, 5000);
  }

  /** Asks whoever leads: on a busy machine that may be another one than a moment ago. */
  async askLeader<ReqInit, Req, ResInit, Res>(
    method: RpcMethod<ReqInit, Req, ResInit, Res>,
    request: ReqInit,
  ): Promise<Res> {
    const ask = async () => this.ask((await this.until("a leader", () => this.leading())).leader, method, request);
    return retry(ask, { attempts: 20, isRetryable: ({ code }) => code === "PD_NOT_LEADER" });
  }

  /** The members by their leader, once there are so many, all of them voters and well. */
  settled(count: number): Promise<{ leader: string; members: PdMember[] }> {
    return this.until(`${count} members that are well`, () =>
      this.leading((members) => members.length === count && members.every(({ voter, healthy }) => voter && healthy)),
    );
  }

  untilAddressesAreKnown(): Promise<{ leader: string }> {
    return this.until("the new addresses", () =>
      this.leading((members) => members.every(({ name, address }) => address === this.running.get(name)?.address)),
    );
  }

  /** The first member that says it leads, and its list if that is as wanted. */
  async leading(isRight: (members: PdMember[]) => boolean = () => true) {
    for (const leader of this.running.keys()) {
      const answer = await this.ask(leader, PdMethods.GetMembers, { header }).catch(() => undefined);
      if (answer !== undefined && isRight(answer.members)) return { leader, members: answer.members };
    }
    return undefined;
  }
}

describe("PD's members", () => {
  let group: Group;
  /** A test with three members, during which time passes by itself. */
  const story = (title: string, tell: () => Promise<void>) =>
    it(title, () => {
      group = new Group();
      return group.time.finish(group.startThree().then(tell));
    });

  story(
    "give no id twice when a leader is cut off that does not know it yet, and follow again when it is back",
    async () => {
      const { leader: old } = await group.settled(3);
      const given = new Set<number>();
      const take = async (name: string): Promise<void> => {
        const { firstId, count } = await group.ask(name, PdMethods.AllocId, { header, count: 300 });
        for (let id = firstId; id < firstId + count; id++) {
          assert.ok(!given.has(id), `id ${id} was given twice`);
          given.add(id);
        }
      };
      await take(old);
      const mend = group.partitions.isolate(old, ["a", "b", "c"]);
      await take(old).catch((error: unknown) => assert.ok(RheaError.from(error).retryable));
      const next = await group.until("another leader", async () => {
        const found = await group.leading((members) => members.some(({ name, leader }) => leader && name !== old));
        return found?.leader;
      });
      for (let i = 0; i < 5; i++) await take(next);
      await group.until("the old leader's insight", () =>
        group.ask(old, PdMethods.AllocId, { header, count: 1 }).then(
          () => undefined,
          (error: unknown) => (RheaError.from(error).code === "PD_NOT_LEADER" ? true : undefined),
        ),
      );
      mend();
      await group.settled(3);
      await group.until("the way to the leader", () =>
        group.ask(old, PdMethods.ClusterInfo, { header }).then(
          () => undefined,
          (error: unknown) =>
            RheaError.from(error).details.leader?.address === group.running.get(next)?.address ? true : undefined,
        ),
      );
      await take(next);
    },
  );

  story("find each other when one comes back at another address, and when all but one do", async () => {
    for (const round of [["b"], ["a", "c"]]) {
      for (const name of round) await group.stop(name);
      for (const name of round) await group.start(name, { join: true });
      const { members } = await group.settled(3);
      await group.untilAddressesAreKnown();
      assert.deepEqual(members.map(({ memberId }) => memberId).length, new Set(members.map((m) => m.memberId)).size);
    }
  });

  story("keep their leader when both followers come back at other addresses", async () => {
    const { leader } = await group.settled(3);
    const followers = ["a", "b", "c"].filter((name) => name !== leader);
    const movedAtMs = group.time.nowMs;
    for (const name of followers) await group.stop(name);
    for (const name of followers) await group.start(name, { join: true });
    assert.equal((await group.untilAddressesAreKnown()).leader, leader);
    assert.ok(group.time.nowMs - movedAtMs < 2_000, "an announcement has timed out");
  });

  story("take the log level of the cluster over, followers too, and again after a restart", async () => {
    const { leader } = await group.settled(3);
    await group.askLeader(PdMethods.SetClusterConfig, { header, config: { logLevel: "debug" } });
    const isAccepted = () => (["a", "b", "c"].every((name) => group.levels.get(name) === "debug") ? true : undefined);
    await group.until("the level everywhere", isAccepted);
    await assert.rejects(group.askLeader(PdMethods.SetClusterConfig, { header, config: { logLevel: "loud" } }), {
      code: "INVALID_ARGUMENT",
    });
    const follower = ["a", "b", "c"].find((name) => name !== leader) ?? "";
    await group.stop(follower);
    group.levels.delete(follower);
    await group.start(follower, { join: true });
    await group.until("the level after a restart", isAccepted);
  });

  story("refuse a known name with an empty directory, and a member that was removed while it was away", async () => {
    const { leader } = await group.settled(3);
    const [lost, away] = ["a", "b", "c"].filter((name) => name !== leader);
    assert.ok(lost !== undefined && away !== undefined);
    await group.stop(lost);
    group.disks.delete(lost);
    await assert.rejects(group.start(lost, { join: true }), { code: "DISK_LOST" });
    group.disks.delete(lost);
    await assert.rejects(group.start(lost, { join: true, isExpected: true }), { code: "DISK_LOST" });

    await group.askLeader(PdMethods.RemoveMember, { header, name: lost });
    await group.askLeader(PdMethods.RemoveMember, { header, name: lost });
    await group.start("d", { join: true });
    await group.settled(3);
    await group.stop(away);
    await group.until("the silence", () =>
      group.leading((list) => list.some(({ healthy, silentMs }) => !healthy && (silentMs ?? 0) > 3_000)),
    );
    await group.askLeader(PdMethods.RemoveMember, { header, name: away });
    await group.start(away, { join: true });
    await group.until("its end", () => group.fatal.get(away));
    assert.equal(group.fatal.get(away)?.code, "STALE_IDENTITY");
    await group.stop(away);
    await assert.rejects(group.start(away, { join: true }), { code: "STALE_IDENTITY" });
    const { members } = await group.settled(2);
    assert.ok(!members.some(({ name }) => name === away || name === lost));
  });

  story(
    "are not sent away by one of them that lost its disk and reinitialized by itself: it is the one that goes",
    async () => {
      const addresses = new Map([...group.running].map(([name, { address }]) => [name, address]));
      const startAgain = (name: string) => group.start(name, { address: addresses.get(name) ?? "" });
      await group.stop("a");
      group.disks.delete("a");
      await (
        await startAgain("a")
      ).ready;
      for (const name of ["b", "c"]) {
        await group.stop(name);
        await (
          await startAgain(name)
        ).ready;
      }
      await group.until("the end of the one without records", () => group.fatal.get("a"));
      assert.deepEqual([...group.fatal.keys()], ["a"]);
      const { members } = await group.until("the others' leader", () => group.leading((list) => list.length === 3));
      assert.deepEqual(
        members.filter(({ healthy }) => healthy).map(({ name }) => name),
        ["b", "c"],
      );
    },
  );

  story("raise the feature level when all speak it, keep it over failovers, and refuse who does not", async () => {
    const level = async () => (await group.askLeader(PdMethods.ClusterInfo, { header })).featureLevel;
    assert.equal(await level(), MIN_LEVEL);
    for (const name of ["c", "b", "a"]) {
      await group.stop(name);
      await group.until("a leader", () => group.leading());
      await group.start(name, { join: true, featureLevel: FEATURE_LEVEL });
      await group.settled(3);
      if (name !== "a") assert.equal(await level(), MIN_LEVEL);
    }
    const raised = () =>
      group.until("the new level", async () => {
        const found = await group.leading();
        return found !== undefined && (await level()) === FEATURE_LEVEL ? found.leader : undefined;
      });
    const leader = await raised();
    const store = { storeId: 1, name: "s", address: "x:1", uuid: Buffer.alloc(16, 1), featureLevel: MIN_LEVEL };
    await assert.rejects(group.askLeader(PdMethods.PutStore, { header, store }), { code: "VERSION_UNSUPPORTED" });
    await assert.rejects(group.start("old", { join: true }), { code: "VERSION_UNSUPPORTED" });
    await group.stop(leader);
    assert.notEqual(await raised(), leader);
  });

  story("register a known store with a new address and version while all are low on disk space", async () => {
    const { firstId: storeId } = await group.askLeader(PdMethods.AllocId, { header, count: 1 });
    for (const incarnation of [1, 2, 3]) {
      const [address, version] = [`s1:${incarnation}`, `1.${incarnation}`];
      const identity = { storeId, name: "s1", uuid: Buffer.alloc(16, 7), featureLevel: FEATURE_LEVEL };
      const store = { ...identity, address, version, incarnation, bootNonce: Buffer.alloc(16, incarnation) };
      await group.askLeader(PdMethods.PutStore, { header, store });
      const { stores } = await group.askLeader(PdMethods.GetStores, { header });
      assert.deepEqual([stores[0]?.store?.address, stores[0]?.store?.version], [address, version]);
      for (const disk of group.disks.values()) disk.freeBytes = incarnation === 1 ? 100 << 20 : 10 << 20;
      await new Promise<void>((resolve) => group.time.scheduler.setTimer(3_000, resolve));
    }
  });

  story(
    "lose no store when leadership moves: silence counts anew, and nothing is decided before it has lasted",
    async () => {
      const { firstId: storeId } = await group.askLeader(PdMethods.AllocId, { header, count: 1 });
      const store: StoreInit = {
        storeId,
        name: "s1",
        address: "127.0.0.1:1",
        uuid: Buffer.alloc(16, 7),
        incarnation: 1,
        bootNonce: Buffer.alloc(16),
        featureLevel: FEATURE_LEVEL,
      };
      await group.askLeader(PdMethods.PutStore, { header, store });
      const { leader } = await group.settled(3);
      const heartbeats = group.outside.connect(group.running.get(leader)?.address ?? "");
      const stream = heartbeats.stream(PdMethods.Heartbeats);
      const said: PdToStore[] = [];
      const ended = new Promise<void>((resolve) =>
        stream.listen({ onMessage: (message) => said.push(message), onClose: () => resolve() }),
      );
      stream.send({ header, store, fullRound: true, stats: { storeId, capacity: 1e12, available: 5e11 } });
      await group.until("the members' addresses", () =>
        said.some(({ members }) => members.length === 3 && members.some((one) => one.leader)) ? true : undefined,
      );
      const next = ["a", "b", "c"].find((name) => name !== leader) ?? "";
      await group.askLeader(PdMethods.TransferPdLeader, { header, name: next });
      await ended;
      heartbeats.close();
      assert.equal(said.at(-1)?.error?.code, "PD_NOT_LEADER");
      const { stores } = await group.until("the next leader", () =>
        group.ask(next, PdMethods.GetStores, { header }).catch(() => undefined),
      );
      assert.equal(stores[0]?.store?.state, StoreState.STORE_UP);
      assert.ok(stores[0].lastHeartbeatMsAgo < 5_000);
    },
  );
});
