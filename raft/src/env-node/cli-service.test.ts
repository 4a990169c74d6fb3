import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { silentLogger, sleep, retry } from "@rhea/common";
import { nodeClock, nodeScheduler } from "@rhea/common/env-node";
import { grpcNet } from "@rhea/rpc";
import { folderPerTest, freePort } from "@rhea/testkit";
import {
  createCliService,
  createRouteTable,
  parsePeer,
  type CliService,
  type Configuration,
} from "../standalone/admin-client/index.js";
import type { PeerInfo, StateMachine } from "../node/index.js";
import { initAndStart } from "./testing/first-start.js";
import type { RaftServer } from "./index.js";

const GROUP = 7;

/** Counts entries; a snapshot is the count. */
function counter(): StateMachine {
  let count = 0;
  return {
    onApply: (entries) => {
      count += entries.filter(({ data }) => data.length > 0).length;
    },
    onSnapshotSave: async (_directory, writer) => {
      await writer.write("count", Buffer.from(String(count)));
      return writer.saved();
    },
    onSnapshotLoad: async (files) => {
      count = Number((await files.read("count")).toString());
    },
  };
}

const addressesOf = (peers: Configuration): string[] => peers.map(({ address = "?" }) => address).sort();

describe("CliService over gRPC", function () {
  this.timeout(60_000);
  const servers = new Map<string, RaftServer>();
  let addresses: string[];
  let cli: CliService;

  async function start(address: string, join_: boolean): Promise<void> {
    const peers = addresses.slice(0, 3).join(",");
    const server = await initAndStart({
      dataDirectory: pathOf(address.replace(":", "-")),
      address,
      ...(join_ ? { join: true } : { peers }),
      groups: [{ groupId: GROUP, stateMachine: counter() }],
      limits: { tickMs: 100 },
      logger: silentLogger,
    });
    servers.set(address, server);
  }

  beforeEach(async () => {
    addresses = [];
    for (let i = 0; i < 5; i++) addresses.push(`127.0.0.1:${await freePort()}`);
    await Promise.all(addresses.slice(0, 3).map((address) => start(address, false)));
    await Promise.all(addresses.slice(3).map((address) => start(address, true)));
    cli = createCliService({ net: grpcNet(), clock: nodeClock, scheduler: nodeScheduler, timeoutMs: 20_000 });
  });

  afterEach(async () => {
    cli.close();
    for (const server of servers.values()) await server.close();
    servers.clear();
  });
  const pathOf = folderPerTest();

  /** Alive is who was heard of within an election timeout: on a busy machine that is not so at every moment. */
  const untilAlive = async (ask: () => Promise<readonly PeerInfo[]>, expected: readonly string[]): Promise<void> => {
    while (addressesOf(await ask()).join() !== [...expected].sort().join());
  };

  it("makes a round of all calls, by addresses alone @slow", async () => {
    const [a = "", b = "", c = "", d = "", e = ""] = addresses;
    const three = `${a},${b},${c}`;
    const at = (address: string): PeerInfo => parsePeer(address);
    const leader = await cli.getLeader(GROUP, three);
    ok([a, b, c].includes(leader.address ?? ""));
    deepEqual(addressesOf(await cli.getPeers(GROUP, three)), [a, b, c].sort());
    await untilAlive(() => cli.getAlivePeers(GROUP, three), [a, b, c]);

    deepEqual(addressesOf(await cli.addPeer(GROUP, three, at(d))), [a, b, c, d].sort());
    await cli.addLearners(GROUP, three, e);
    deepEqual(addressesOf(await cli.getLearners(GROUP, three)), [e]);
    await untilAlive(() => cli.getAliveLearners(GROUP, three), [e]);
    await cli.learnerToFollower(GROUP, three, at(e));
    deepEqual(addressesOf(await cli.getPeers(GROUP, three)), [a, b, c, d, e].sort());

    await cli.transferLeader(GROUP, three, at(d));
    equal((await cli.getLeader(GROUP, three)).address, d);
    await cli.transferLeader(GROUP, three, "any");
    ok((await cli.getLeader(GROUP, three)).address !== d);
    ok((await cli.snapshot(GROUP, at(e))).index > 0);

    await cli.changePeers(GROUP, three, `${c},${d},${e}`);
    deepEqual(addressesOf(await cli.getPeers(GROUP, d)), [c, d, e].sort());
    await cli.removePeer(GROUP, `${c},${d},${e}`, at(c));
    deepEqual(addressesOf(await cli.getPeers(GROUP, d)), [d, e].sort());
    await rejects(cli.resetLearners(GROUP, d, e), { code: "OPERATION_REFUSED" });
    await cli.resetLearners(GROUP, d, []);
    await cli.removeLearners(GROUP, d, a);

    const table = createRouteTable(cli);
    table.updateConfiguration(GROUP, d);
    ok([d, e].includes((await table.refreshLeader(GROUP)).address ?? ""));
    equal((await table.refreshConfiguration(GROUP)).length, 2);
    equal((await cli.rebalance([GROUP], d)).failed.size, 0);

    await rejects(cli.resetPeer(GROUP, at(d), d), { code: "OPERATION_REFUSED" });
    await servers.get(e)?.close();
    servers.delete(e);
    // Until it has noticed that it has no quorum any more.
    await retry(() => cli.resetPeer(GROUP, at(d), d), { attempts: 101, beforeRetry: () => sleep(nodeScheduler, 50) });
    equal((await cli.getLeader(GROUP, d)).address, d);
    deepEqual(addressesOf(await cli.getPeers(GROUP, d)), [d]);
  });
});
