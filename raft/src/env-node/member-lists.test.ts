import assert from "node:assert/strict";
import { rmSync, writeFileSync } from "node:fs";
import { silentLogger } from "@rhea/common";
import { nodeClock, nodeDisk, nodeScheduler } from "@rhea/common/env-node";
import { grpcNet } from "@rhea/rpc";
import { folderPerTest, freePort, polling } from "@rhea/testkit";
import type { PeerInfo, StateMachine } from "../node/index.js";
import { createCliService, parseConfiguration, parsePeer, type CliService } from "../standalone/admin-client/index.js";
import { writeFirstMembers } from "../standalone/server/first-members.js";
import { initAndStart } from "./testing/first-start.js";
import type { NodeRaftServerOptions, RaftServer } from "./index.js";

const until = polling(nodeScheduler, 30_000);

/** Counts the entries. With `snapshotPeers`, its snapshots name these members. */
function counter(snapshotPeers?: readonly PeerInfo[]) {
  const state = { count: 0 };
  const stateMachine: StateMachine = {
    onApply(entries) {
      for (const { data } of entries) if (data.length > 0) state.count++;
    },
    async onSnapshotSave(_directory, writer) {
      await writer.write("count", Buffer.from(String(state.count)));
      return { ...writer.saved(), peers: snapshotPeers ?? writer.peers };
    },
    async onSnapshotLoad(files) {
      state.count = Number(String(await files.read("count")));
    },
  };
  return { state, groups: [{ groupId: 1, stateMachine }] };
}

describe("the members of a raft server", function () {
  this.timeout(90_000);
  let [a, b, c, d] = ["", "", "", ""];
  let cli: CliService;
  const running = new Map<string, { raft: RaftServer; state: { count: number } }>();

  beforeEach(async () => {
    const ports = [await freePort(), await freePort(), await freePort(), await freePort()];
    [a = "", b = "", c = "", d = ""] = ports.map((port) => `127.0.0.1:${port}`).sort();
    cli = createCliService({ net: grpcNet(), clock: nodeClock, scheduler: nodeScheduler });
  });
  afterEach(async () => {
    cli.close();
    await Promise.all([...running.keys()].map(stop));
  });
  const pathOf = folderPerTest();

  async function start(address: string, options: Partial<NodeRaftServerOptions>): Promise<void> {
    const { state, groups } = counter();
    const limits = { tickMs: 30 };
    const raft = await initAndStart({ dataDirectory: pathOf(address), address, groups, limits, ...options });
    running.set(address, { raft, state });
  }
  async function stop(address: string): Promise<void> {
    await running.get(address)?.raft.close();
    running.delete(address);
  }
  const indexOne = (...addresses: string[]) => addresses.map((address) => `${address}:1`).join();
  const addressesOf = (peers: readonly PeerInfo[]) => peers.map(({ address }) => address).sort();
  const nodeAt = (address: string) => running.get(address)!.raft.node(1);
  const leader = () =>
    until("a leader", () => [...running.values()].map(({ raft }) => raft.host.group(1)).find((one) => one?.isLeader));
  const counted = (count: number) =>
    until(`${count} everywhere`, () => [...running.values()].every(({ state }) => state.count === count) || undefined);
  const write = async () => (await leader()).apply({ data: Buffer.from("x") });

  it("form one group if all have the same index, and are told apart by address in every call @slow", async () => {
    const peers = indexOne(a, b, c);
    await start(a, { peers });
    assert.deepEqual(addressesOf(nodeAt(a).listPeers()), [a, b, c]);
    await Promise.all([start(b, { peers }), start(c, { peers }), start(d, { join: true })]);
    await cli.addPeer(1, peers, parsePeer(`${d}:1`));
    await write();
    await counted(1);

    await cli.transferLeader(1, peers, parsePeer(`${c}:1`));
    assert.equal((await cli.getLeader(1, peers)).address, c);
    assert.ok((await cli.snapshot(1, parsePeer(`${b}:1`))).index > 1);
    assert.deepEqual(addressesOf(await cli.removePeer(1, peers, parsePeer(`${d}:1`))), [a, b, c]);
    await stop(d);
    rmSync(pathOf(d), { recursive: true });
    await start(d, { join: true });
    const changed = await cli.changePeers(1, peers, indexOne(b, c, d));
    assert.deepEqual(addressesOf(changed), [b, c, d]);
    assert.ok(changed.find(({ address }) => address === d)!.peerId > 1_000, "the leader assigns an unused ID");

    await Promise.all([stop(a), stop(b), stop(d)]);
    await until("the forced reset", () => cli.resetPeer(1, parsePeer(`${c}:1`), indexOne(c)));
    await write();
    await counted(2);
  });

  it("are refused if they could not elect a leader or reach each other", async () => {
    const lists = new Map<NodeRaftServerOptions["peers"] & {}, RegExp>([
      [`${a}/learner,${b}/learner`, /no voter/],
      [`${a}::0,${b}::0`, /priority 0/],
      [[parsePeer(a), { peerId: 2, storeId: 2, role: "voter" }], /lacks its address/],
      [[parsePeer(a), { ...parsePeer(b), address: c }], /lacks its address or that address's store ID/],
      [[parsePeer(a), { ...parsePeer(b), peerId: -1 }], /index -1/],
    ]);
    for (const [peers, message] of lists) {
      await assert.rejects(start(a, { peers }), { code: "INVALID_CONFIG", message });
      rmSync(pathOf(a), { recursive: true });
    }
  });

  it("are refused by createGroup if several processes would be the same peer", async () => {
    await start(a, { peers: a });
    const { host } = running.get(a)!.raft;
    const create = (members: string, voters: number[]) => () => {
      const confState = { voters, learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };
      host.createGroup({
        ...counter().groups[0]!,
        groupId: 2,
        peerId: 1,
        confState,
        peers: parseConfiguration(members),
      });
    };
    assert.throws(create(indexOne(b, a), [1]), { code: "INVALID_ARGUMENT", message: /peer 1 is named twice/ });
    assert.throws(create(indexOne(a), [1, 1, 1]), { code: "INVALID_ARGUMENT", message: /peer 1 is named twice/ });
    assert.throws(create(indexOne(b), [1]), { code: "INVALID_ARGUMENT", message: /is listed on store/ });
    assert.equal(host.group(2), undefined);
  });

  it("refuse a directory that was created with one index for all, until its copy is chosen @slow", async () => {
    const peers = indexOne(a, b, c);
    // What 0.3.0 wrote: the list as given, and snapshots in which the last address is the only member.
    await start(a, { peers: indexOne(a), groups: counter(parseConfiguration(indexOne(c))).groups });
    await write();
    await nodeAt(a).readIndex();
    await until("the entry", () => nodeAt(a).applied >= 3 || undefined);
    await nodeAt(a).snapshot();
    await stop(a);
    await writeFirstMembers(nodeDisk, pathOf(a), 1, parseConfiguration(peers));

    for (const options of [{ peers }, { peers: [a, b, c].join() }, { join: true }]) {
      const message = new RegExp(`never formed one group.*start it with peers "${a}:1"`);
      await assert.rejects(start(a, options), { code: "INVALID_CONFIG", message });
    }
    await start(a, { peers: indexOne(a) });
    await stop(a);
    await Promise.all([start(a, { peers }), start(b, { join: true }), start(c, { join: true })]);
    await cli.changePeers(1, peers, peers);
    await counted(1);
    assert.deepEqual(addressesOf(await cli.getPeers(1, c)), [a, b, c]);
  });

  for (const lost of ["data", "log"]) {
    it(`tell a member that lost its ${lost} directory steps that bring it back @slow`, async () => {
      const peers = [a, b, c].join();
      const apart = { dataDirectory: pathOf("data"), logDirectory: pathOf("log") };
      await Promise.all([start(a, { peers, ...apart }), start(b, { peers }), start(c, { peers })]);
      await write();
      await counted(1);
      await stop(a);
      rmSync(pathOf(lost), { recursive: true });
      const message = /is there;.* Check .* removePeer for .* empty both .*data and .*log, start with `join: true`/;
      for (const join of [false, true])
        await assert.rejects(start(a, { peers, join, ...apart }), { code: "DISK_LOST", message });

      await cli.removePeer(1, peers, parsePeer(a));
      for (const directory of Object.values(apart)) rmSync(directory, { recursive: true });
      await start(a, { join: true, ...apart });
      await cli.addPeer(1, peers, parsePeer(a));
      await counted(1);
    });
  }

  it("refuse a member that begins again in an empty directory, also after their own restart @slow", async () => {
    const peers = indexOne(a, b, c);
    await Promise.all([a, b, c].map((address) => start(address, { peers })));
    for (const address of [b, c])
      await until("a transfer", () => cli.transferLeader(1, peers, parsePeer(address)).then(() => true));
    await stop(c);
    await write();
    await counted(1);
    await Promise.all([a, b].map(stop));
    rmSync(pathOf(b), { recursive: true });
    await start(c, { peers });
    // Its incarnation overtakes the lost one.
    for (let boot = 0; boot < 3; boot++) {
      const error = await new Promise<Error>((onFatal, reject) => void start(b, { peers, onFatal }).catch(reject));
      assert.match(error.message, /has run with another directory.*start with `join: true`/);
      await until("its start", () => running.get(b));
      await stop(b);
    }
    await start(a, { peers });
    await counted(1);

    await cli.removePeer(1, peers, parsePeer(b));
    rmSync(pathOf(b), { recursive: true });
    await start(b, { join: true });
    await cli.addPeer(1, peers, parsePeer(b));
    await counted(1);
  });

  it("keep their data if later processes begin from a longer list @slow", async () => {
    const warnings: string[] = [];
    const logger = {
      ...silentLogger,
      isEnabled: () => true,
      log: (_: string, text: string) => void warnings.push(text),
    };
    await start(a, { peers: indexOne(a), logger: { ...logger, child: () => logger } });
    await write();
    await counted(1);
    await Promise.all([b, c].map((address) => start(address, { peers: indexOne(a, b, c) })));
    await until("a warning", () => warnings.find((text) => text.includes("another list of members")));
    assert.ok(!warnings.some((text) => text.includes("was removed from")));
    assert.deepEqual(addressesOf(nodeAt(a).listPeers()), [a]);
  });

  it("refuse an ID that would name nobody, or a second member", async () => {
    await Promise.all([a, b].map((address) => start(address, { peers: indexOne(a, b) })));
    await Promise.all([c, d].map((address) => start(address, { peers: `${c}:1,${d}:2` })));
    const leaderOf = (...group: string[]) =>
      until("a leader", () => group.map(nodeAt).find(({ isLeader }) => isLeader));
    for (const given of [1, parsePeer(`${b}:1`) as never])
      await assert.rejects((await leaderOf(a, b)).removePeer(given), {
        code: "INVALID_ARGUMENT",
        message: /listPeers/,
      });
    await assert.rejects((await leaderOf(c, d)).addPeer(parsePeer(`${a}:2`)), { message: /use a new peer id/ });
  });

  it("give the same steps for a damaged identity", async () => {
    await start(a, { peers: a });
    await stop(a);
    writeFileSync(pathOf(a, "identity.json"), "?");
    await assert.rejects(start(a, { peers: a }), { code: "CORRUPTION", message: /is damaged\. Check .*addPeer$/ });
  });

  it("serve again when their host names have exchanged addresses @slow", async () => {
    const names = ["one:7411", "two:7411", "three:7411"];
    let listens = [a, b, c];
    const net = grpcNet({ dial: (name) => listens[names.indexOf(name)]! });
    const startAt = (at: number) => start(names[at]!, { peers: names.join(), listen: listens[at]!, net });
    await Promise.all([0, 1, 2].map(startAt));
    await write();
    await counted(1);
    // The first keeps running, and reaches the wrong process at each address until its names are updated.
    await Promise.all(names.slice(1).map(stop));
    await start(names[1]!, { peers: names.join(), listen: c, net });
    await start(names[2]!, { peers: names.join(), listen: b, net });
    listens = [a, c, b];
    await until("a read everywhere", () => Promise.all(names.map((name) => nodeAt(name).readIndex())));
    await write();
    await counted(2);
  });
});
