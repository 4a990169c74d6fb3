/**
 * Walks the signatures of all calls. A new call fails here until it is listed as a read or has a sample, and a new
 * option until it refuses unset values or is listed as harmless.
 */
import assert from "node:assert/strict";
import { inspect } from "node:util";
import { RheaError } from "@rhea/common";
import { createRandom, TestNet, VirtualTime } from "@rhea/testkit";
import { createClient } from "../client.js";
import { encodeHandle } from "../locks/detached-lock.js";
import { ADMIN_CALLS, KEYSPACE_CALLS, RETAINED_DATA_CALLS } from "./admin-calls.js";
import type { Check } from "./checks.js";
import { BATCH_OPERATIONS, DATA_CALLS, TRANSACTION_CALLS } from "./data-calls.js";
import type { Signature } from "./signature.js";

const words = (text: string): ReadonlySet<string> => new Set(text.trim().split(/\s+/));

/** They change nothing by themselves. */
const READS = words(`
  atomic get getEntry containsKey ttl getLatestSequence multiGet scan scanPage snapshot reverseScan iterator sequences
  watch cache watchLock locks usage getTimestamp getTimestamps ready lock elect clusterInfo userUsage stores members
  regions operations storeWait storeSpace keptOn planRecovery guests rows describe names compare tenantLoads
  history scanHistory getAt scanAt planRollback describeWithAuth
`);

/** Undefined and null, which stand for leaving it out, cannot make a call delete, overwrite or grant more. */
const MAY_BE_UNSET = words(`
  options timeoutMs signal traceparent origin reason ttlMs keepTtl versions perRegion step args leaseMs onLost
  expect check.value all delete allKeys readOnlySafe maxStalenessMs
  force release into incomplete isUnthrottled fromCopies lost revisionMargin sequenceMargin hasData authorities
  request.storeId fromStoreId peerId splitKey targetRegionId keep.ms cutoverId addGuest.guest.name
  grants weight quotaBytes sharedQuota create.keyspace settings owner forLoading replacesId originId follows loadId
  subjects
`);
/** So it is for all fields of these: a setting that stays, a number that is not raised, or data that is only added. */
const ALL_OPTIONAL =
  /^(?:setClusterConfig\.config|configure\.change|create\.keyspace\.settings|raiseCounters\.request|load\.rows|replay\.changes(?:\.position)?|loadAuth\.auth)\.\w+$/;
/** An empty string is data here, or a name that the server refuses. */
const MAY_BE_EMPTY = words(`
  value update expect args traceparent origin reason owner follows loadId logLevel locationLabels isolationLevel repair
  name role kind user hash backup address authorities splitKey sharedQuota.prefix names.item
  raiseCounters.request.prefix raiseCounters.request.start raiseCounters.request.end
  claimRestore.range.start claimRestore.range.end
`);

const [VERSION, KEYSPACE] = ["v1-1", { name: "a", id: 1 }];
const HANDLE = encodeHandle(Buffer.alloc(16), 1);
const USER = { name: "ada", grants: [{ prefix: "a/", access: "read" }], sharedQuota: { prefix: "a/", bytes: 1 } };

/** Valid arguments, with every nested object that a call can have. */
const SAMPLES: Readonly<Record<string, readonly unknown[]>> = {
  transaction: [() => undefined],
  put: ["k", "v"],
  putEntry: ["k", "v"],
  merge: ["k", "v"],
  putIfAbsent: ["k", "v"],
  getAndPut: ["k", "v"],
  compareAndPut: ["k", "u", "v"],
  delete: ["k"],
  getSequence: ["k", 1],
  resetSequence: ["k"],
  putAll: [[{ key: "k", value: "v" }]],
  deleteAll: [["k"]],
  deleteRange: [{ prefix: "k" }],
  compareAndPutAll: [[{ key: "k", expect: "u", update: "v" }]],
  raiseCounters: [{}],
  raiseSequences: [[{ key: "k", next: 1 }]],
  purgeHistory: [["k"]],
  batch: [[{ type: "put", key: "k", value: "v" }]],
  execute: [{ name: "p", version: 1, keys: ["k"] }],
  invoke: [{ name: "h", key: "k" }],
  renewLock: ["k", HANDLE, { leaseMs: 1_000 }],
  releaseLock: ["k", HANDLE],
  breakLock: ["k"],
  renew: ["k", { ttlMs: 1_000, version: VERSION }],
  keepAlive: ["k", { ttlMs: 1_000 }],
  "txn.check": ["k", "v"],
  "txn.checkLock": [{ key: "k", fencingToken: 1 }],
  "txn.checkTtl": ["k", 1],
  "txn.put": ["k", "v"],
  "txn.delete": ["k"],
  "txn.commit": [],
  "admin.setClusterConfig": [{ users: { list: [USER] }, revocations: { list: [] } }],
  "admin.putUser": [USER],
  "admin.deleteUser": ["ada"],
  ...Object.fromEntries(
    "drainStore cancelDrain removeStore evictLeaders releaseLeaders merge cancelOperation compareRegion raiseTimestamps removeGuest"
      .split(" ")
      .map((name) => [`admin.${name}`, [1]]),
  ),
  ...Object.fromEntries(
    "removeMember transferPdLeader reclaim beginRestore endRestore"
      .split(" ")
      .map((name) => [`admin.${name}`, ["a:1"]]),
  ),
  "admin.reportDiskLost": [1, {}],
  "admin.setStoreLabels": [1, {}],
  "admin.addOperation": [{ kind: "split", regionId: 1 }],
  "admin.endStoreWait": ["a:1", 1],
  "admin.rebuildRecords": [{ preview: true }],
  "admin.abortRecovery": [],
  "admin.initCluster": [],
  "admin.newRestoreEpoch": [],
  "admin.claimRestore": [1, { start: "a", end: "b" }],
  "admin.releaseRestore": [1],
  "admin.recover": [],
  "admin.addGuest": [{ clusterId: 2 }],
  "kept.keep": [1, 1],
  "kept.drop": [1],
  "keyspaces.create": ["a", { settings: { clientNames: { names: ["a"] }, clientCas: { certificates: [] } } }],
  "keyspaces.configure": [KEYSPACE, { clientNames: { names: ["a"] }, clientCas: { certificates: [] } }],
  "keyspaces.delete": [KEYSPACE],
  "keyspaces.load": [KEYSPACE, {}],
  "keyspaces.replay": [KEYSPACE, { position: {} }],
  "keyspaces.setCutover": [KEYSPACE, 1],
  "keyspaces.loadAuth": [KEYSPACE, {}],
  "keyspaces.setPasswordHash": [KEYSPACE, "ada", "hash"],
  "keyspaces.open": [KEYSPACE, 1],
};

/** One place in a call's arguments, and a function that returns them with another value there. */
type Place<T = unknown> = readonly [path: string, replace: (value: unknown) => T];

function* placesIn(path: string, sample: unknown, { fields }: Check): Generator<Place> {
  yield [path, (value) => value];
  if (Array.isArray(sample)) {
    if (sample.length === 0) return;
    for (const [inner, replace] of placesIn(path, sample[0], { fields } as Check))
      yield [inner === path ? `${path}.item` : inner, (value) => [replace(value)]];
  } else if (sample !== undefined) {
    for (const [name, check] of fields ?? [])
      for (const [inner, replace] of placesIn(`${path}.${name}`, Reflect.get(Object(sample), name), check))
        yield [inner, (value) => ({ ...sample, [name]: replace(value) })];
  }
}

function* placesOf(call: string, args: readonly unknown[], { parameters }: Signature): Generator<Place<unknown[]>> {
  for (const [at, [name, check]] of Object.entries(parameters).entries())
    for (const [path, replace] of placesIn(`${call}.${name}`, args[at] ?? (name === "options" ? {} : undefined), check))
      yield [path, (value) => Object.assign([...args], { [at]: replace(value) })];
}

const isListed = (list: ReadonlySet<string>, path: string): boolean =>
  path.split(".").some((_, at, steps) => list.has(steps.slice(at).join(".")));

function isHarmless(path: string, value: unknown): boolean {
  // Only the reads of a batch use it, and they check it.
  if (path === "batch.options.readFrom") return true;
  if (value === "") return isListed(MAY_BE_EMPTY, path);
  // A null version requires an absent key.
  if (value === null && path.endsWith(".version")) return true;
  return (value === undefined || value === null) && (isListed(MAY_BE_UNSET, path) || ALL_OPTIONAL.test(path));
}

describe("an undefined, null, empty or mistyped argument of a write", () => {
  const time = new VirtualTime();
  const environment = { net: new TestNet(time, 0).of("client"), clock: time.clock, scheduler: time.scheduler };
  // No server listens, so a call that is not refused times out.
  const client = createClient({ pd: ["pd:1"], clusterId: 1, timeoutMs: 1 }, { ...environment, rng: createRandom(1) });
  after(() => time.finish(client.close()));

  async function isRefused(call: () => unknown): Promise<boolean> {
    try {
      const result = await time.finish((async () => call())());
      // A batch settles each operation on its own.
      if (Array.isArray(result)) throw (result[0] as PromiseRejectedResult).reason;
      return false;
    } catch (error) {
      return ["INVALID_ARGUMENT", "KEY_TOO_LARGE"].includes(RheaError.from(error).code);
    }
  }

  /** The unset values that the call takes although they are not harmless. */
  async function mistakesOf<T>(places: Iterable<Place<T>>, call: (args: T) => unknown): Promise<string[]> {
    const taken: string[] = [];
    for (const [path, replace] of places)
      for (const value of [undefined, null, "", Promise.resolve()])
        if (!isHarmless(path, value) && !(await isRefused(() => call(replace(value)))))
          taken.push(`${path}: ${inspect(value)}`);
    return taken;
  }

  const { checkRange: _checkedByItsChecksum, ...transactionCalls } = TRANSACTION_CALLS;
  for (const [group, signatures, targetOf] of [
    ["", DATA_CALLS, () => client],
    ["txn.", transactionCalls, () => client.atomic().delete("k")],
    ["admin.", ADMIN_CALLS, () => client.admin],
    ["kept.", RETAINED_DATA_CALLS, () => client.admin.keptOn("a:1")],
    ["keyspaces.", KEYSPACE_CALLS, () => client.admin.keyspaces],
  ] as const)
    for (const [name, signature] of Object.entries<Signature>(signatures).filter(([one]) => !READS.has(one)))
      it(`is refused by ${group}${name}, unless it is harmless`, async () => {
        const sample = SAMPLES[group + name] ?? assert.fail("give the call a sample, or list it as a read");
        const call = (args: readonly unknown[]): unknown =>
          (Reflect.get(targetOf(), name) as (...all: unknown[]) => unknown)(...args);
        assert.equal(await isRefused(() => call(sample)), false, "the sample is refused");
        assert.deepEqual(await mistakesOf(placesOf(name, sample, signature), call), []);
      });

  for (const [type, check] of Object.entries(BATCH_OPERATIONS).filter(([one]) => !READS.has(one)))
    it(`is refused by a batch's ${type}, unless it is harmless`, async () => {
      const sample = { type, key: "k", ...(type === "compareAndPut" ? { update: "v" } : { value: "v" }) };
      const call = (operation: unknown) => client.batch([operation as never]);
      assert.equal(await isRefused(() => call(sample)), false, "the sample is refused");
      assert.deepEqual(await mistakesOf(placesIn(type, sample, check), call), []);
    });
});
