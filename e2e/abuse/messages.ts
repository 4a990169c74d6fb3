/** A valid request for every method, made from what a running cluster says of itself, and ways to damage it. */
import {
  BackupMethods,
  CliMethods,
  Command,
  CommandKind,
  KvMethods,
  LatencyMethods,
  MergeMethods,
  PdMethods,
  RaftMethods,
  ReadKind,
  RecoveryMethods,
  TransactionMethods,
  VerifyMethods,
  type Method,
  type Region,
  type Store,
} from "@rhea/proto";
import { CLUSTER_ID } from "../harness/tls-cluster.js";

export type AnyMethod = Method<object, never, object, object>;

/** All there are: a new one is tried without a line here. */
export const METHODS = [
  KvMethods,
  LatencyMethods,
  MergeMethods,
  TransactionMethods,
  VerifyMethods,
  PdMethods,
  RaftMethods,
  CliMethods,
  BackupMethods,
  RecoveryMethods,
].flatMap((service): AnyMethod[] => Object.values<AnyMethod>(service));

export type Choose = <T>(list: readonly T[]) => T;

/** Choices that follow from a seed alone. */
export function chooser(seed: number): Choose {
  let state = (seed % 2_147_483_646) + 1;
  return (list) => {
    state = (state * 48_271) % 2_147_483_647;
    return list[state % list.length] as (typeof list)[number];
  };
}

/** What a request is about. `from`: the store that it claims to come from. */
export interface Subject {
  readonly region: Region;
  readonly from: Store;
  readonly to: Store;
}

const KEYS = ["", "kept/", "kept/1", "open/", "open/1", "open/2", "open0", "\xff"].map((key) =>
  Buffer.from(key, "latin1"),
);
const NUMBERS = [0, 1, 2, -1, 2 ** 31, 2 ** 32, 2 ** 48, 2 ** 53 - 1, 2 ** 63];
const TEXTS = ["", "__proto__", "../..", "\0\n", "ü".repeat(5_000)];
const BYTES = [...KEYS, Buffer.alloc(16), Buffer.alloc(4_097, "open/")];

/** The fields of all requests at once: each method's encoder takes its own. */
function fields(method: AnyMethod, { region, from, to }: Subject, choose: Choose): object {
  const { regionId, epoch, peers } = region;
  const peerOn = (store: Store) => peers.find(({ storeId }) => storeId === store.storeId);
  const [clusterId, groupId, term] = [CLUSTER_ID, regionId, 1_000];
  const keys = { key: choose(KEYS), endKey: choose(KEYS), splitKey: choose(KEYS), keys: [choose(KEYS)] };
  const raft = {
    groupId,
    term,
    fromPeer: peerOn(from)?.peerId,
    toPeer: peerOn(to)?.peerId,
    type: choose([3, 5, 7, 8]),
  };
  const life = { storeId: from.storeId, incarnation: from.incarnation + 1, bootNonce: Buffer.alloc(16, 1) };
  const alone = { regionId, epoch: { confVer: 99, version: 99 }, peers: peers.slice(0, 1) };
  const read = { kind: choose(Object.values(ReadKind)), ...keys };
  const operations = [
    { id: 1, command: command(keys, regionId, choose) },
    { id: 2, read },
  ];
  return {
    clusterId,
    groupId,
    regionId,
    ...keys,
    id: 1,
    name: from.name,
    storeId: to.storeId,
    peer: peerOn(to),
    peers,
    header: { clusterId, ...raft, snapshot: { index: 1_000, term } },
    hello: { protocolVersion: 1, clusterId },
    handshake: { protocolVersion: 1, clusterId, ...life, toStoreId: to.storeId },
    store: { ...from, ...life },
    kind: choose(["split", "transfer-leader", "add-peer", "replace-peer"]),
    region: alone,
    messages: [raft],
    ...(method.path === TransactionMethods.Steps.path && { steps: operations }),
    regions: [
      method.path === KvMethods.Operations.path
        ? { regionId, ...epoch, operations }
        : { region: alone, term, leader: peerOn(from) },
    ],
  };
}

function command(keys: { readonly key: Buffer }, regionId: number, choose: Choose): Uint8Array {
  const value = Buffer.from("bad");
  const valid = Command.encode({
    kind: choose(Object.values(CommandKind)),
    ...keys,
    value,
    step: 1,
    entries: [{ key: choose(KEYS), value }],
    clientId: Buffer.from(Array.from({ length: 16 }, () => choose([0, 1]))),
    split: { splitKey: keys.key, childRegionId: regionId, childPeerIds: [0, 0, 0] },
  });
  return Command.encode(damaged(Command.decode(valid.finish()), choose)).finish();
}

/** A request that its method would take from the right caller. */
export function validRequest(method: AnyMethod, subject: Subject, choose: Choose): Uint8Array {
  return method.encodeRequest(fields(method, subject, choose));
}

/** The same with a field changed; one time in five its bytes are cut or changed too. */
export function damagedRequest(method: AnyMethod, subject: Subject, choose: Choose): Uint8Array {
  const valid = method.decodeRequest(validRequest(method, subject, choose));
  const bytes = Buffer.from(method.encodeRequest(damaged(valid, choose)));
  if (bytes.length === 0 || choose([true, true, true, true, false])) return bytes;
  const at = choose([...bytes.keys()]);
  return choose([true, false]) ? bytes.subarray(0, at) : bytes.fill(choose([0, 127, 255]), at, at + 1);
}

function damaged(message: object, choose: Choose): object {
  const all = Object.entries(message);
  if (all.length === 0) return message;
  const [name, value] = choose<[string, unknown]>(all);
  return { ...message, [name]: choose([true, false, false, false, false]) ? undefined : another(value, choose) };
}

function another(value: unknown, choose: Choose): unknown {
  if (typeof value === "number") return choose([...NUMBERS, value + 1]);
  if (typeof value === "string") return choose(TEXTS);
  if (typeof value === "boolean") return !value;
  if (value instanceof Uint8Array) return choose(BYTES);
  if (Array.isArray(value)) return value.flatMap((item: unknown) => [another(item, choose), ...choose([[], [item]])]);
  return typeof value === "object" && value !== null ? damaged(value, choose) : value;
}

/** As gRPC sends it: behind its length. */
export function framed(message: Uint8Array): Buffer {
  const header = Buffer.alloc(5);
  header.writeUInt32BE(message.length, 1);
  return Buffer.concat([header, message]);
}
