/** The process that benchmarks of raft fork: one raft host, told what to do by its parent. Not a command of its own. */
import { setTimeout as sleep } from "node:timers/promises";
import { Latencies } from "@rhea/cli/load";
import { RheaError } from "@rhea/common";
import type { CommittedEntry, RaftNode } from "@rhea/raft";
import type { LoadResponse, LoadRequest, MemberCalls, MemberMessage, MemberRequest } from "./raft/member-calls.js";
import { openHost, type MemberHost } from "./raft/member-host.js";

const FIRST_LOOK_MS = 20;

let member: MemberHost | undefined;
/** Takes the applied entries of the group under load. */
let onApplied: ((entries: readonly CommittedEntry[]) => void) | undefined;

function say(message: MemberMessage): void {
  process.send?.(message);
}

function opened(): MemberHost {
  if (member === undefined) throw new RheaError("INVALID_ARGUMENT", "the member is not open yet");
  return member;
}

function nodeOf(group: number): RaftNode {
  const node = opened().host.group(group);
  if (node === undefined) throw new RheaError("NOT_FOUND", `group ${group} is not here`);
  return node;
}

/** One of the proposals that are always in flight. */
interface Slot {
  readonly data: Buffer;
  sentMs: number;
}

/** Keeps `outstanding` proposals in flight: whenever one is applied, the next is made. */
async function propose(request: LoadRequest): Promise<LoadResponse> {
  const { group, outstanding, seconds, valueBytes } = request;
  const node = nodeOf(group);
  const latencies = new Latencies();
  const beginMs = performance.now();
  let endMs = beginMs + seconds * 1_000;
  let open = 0;
  await new Promise<void>((resolve, reject) => {
    const send = (slot: Slot, nowMs: number): void => {
      slot.sentMs = nowMs;
      node.apply({ data: slot.data, context: slot });
    };
    onApplied = (entries) => {
      const nowMs = performance.now();
      try {
        for (const { context } of entries) {
          if (context === undefined) continue;
          const slot = context as Slot;
          latencies.add(nowMs - slot.sentMs);
          if (nowMs < endMs) send(slot, nowMs);
          else open--;
        }
      } catch (error) {
        endMs = 0;
        reject(RheaError.from(error));
        return;
      }
      if (open === 0) resolve();
    };
    for (let i = 0; i < outstanding; i++) {
      send({ data: Buffer.alloc(valueBytes, i), sentMs: 0 }, beginMs);
      open++;
    }
  });
  onApplied = undefined;
  return {
    operations: latencies.count,
    seconds: (performance.now() - beginMs) / 1_000,
    p50Ms: latencies.quantile(0.5),
    p99Ms: latencies.quantile(0.99),
  };
}

const calls: MemberCalls = {
  async open(request) {
    member = await openHost(request, {
      onApply: (entries) => onApplied?.(entries),
      onLeading: () => say({ kind: "leading" }),
    });
    return { address: member.address };
  },
  connect: async (addresses) => opened().connect(addresses),
  createGroups: async (request) => opened().createGroups(request),
  campaign: async (request) => opened().campaign(request),
  async lead(group) {
    const node = nodeOf(group);
    while (!node.isLeader) {
      if (node.leaderId === 0) node.campaign();
      await sleep(FIRST_LOOK_MS);
    }
    await node.readIndex();
  },
  propose,
  async usage() {
    const { host, log } = opened();
    const { user, system } = process.cpuUsage();
    const { turns, messagesSent, leaders } = host.stats();
    const { syncs, syncSeconds } = log.stats();
    return { cpuMicroseconds: user + system, turns, syncs, syncSeconds, messagesSent, leaders };
  },
  async group(group) {
    const { leader, lastIndex, applied } = nodeOf(group).status();
    return { leader, lastIndex, applied };
  },
  close: () => opened().close(),
};

process.on("message", ({ id, call, argument }: MemberRequest) => {
  const run = calls[call] as (argument: unknown) => Promise<unknown>;
  Promise.resolve()
    .then(() => run(argument))
    .then(
      (result) => say({ kind: "answer", id, result }),
      (error: unknown) => say({ kind: "error", id, message: RheaError.from(error).message }),
    );
});
process.on("disconnect", () => process.exit(0));
