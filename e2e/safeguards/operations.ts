/**
 * The table of the operations that take data back in time, against the safeguards that they must not undo. Every cell
 * is checked on real processes, unless its row gives a reason.
 */
import { randomBytes } from "node:crypto";
import { rmSync, writeFileSync } from "node:fs";
import { embed } from "@rhea/embedded";
import { freeAddresses } from "../harness/hand-cluster.js";
import { rheactl, type Site } from "./site.js";
import type { Outcome, Safeguard, Tenant } from "./story.js";

/** What a row works with. All that it starts is stopped after it. */
export interface Stage extends Tenant {
  /** A path that does not exist yet. */
  readonly path: string;
  /** A running cluster that other rows use too. */
  shared(): Promise<Site>;
  newSite(...pdFlags: string[]): Promise<Site>;
  readonly onEnd: (close: () => Promise<unknown>) => void;
}

type Excuses = Partial<Record<Safeguard, string>>;

interface Operation {
  /** The commands and flags of `rheactl` that it stands for. */
  readonly covers: readonly string[];
  readonly excused: Excuses;
  /** Absent if every safeguard is excused. */
  readonly run?: (stage: Stage) => Promise<Outcome>;
}

const all = (safeguards: readonly Safeguard[], why: string): Excuses =>
  Object.fromEntries(safeguards.map((safeguard) => [safeguard, why]));

const NATIVE_ACCESS = ["removedUsers", "grants", "revokedCertificates"] as const;
const KEYSPACE_ACCESS = ["keyspaceUsers", "keyspaceRoles", "keyspaceTokens", "keyspaceCas"] as const;
const KEYSPACE = [...KEYSPACE_ACCESS, "etcdRevisions"] as const;
const NATIVE_NUMBERS = ["fencingTokens", "versions", "sequences", "repeatedWrites"] as const;

const NO_KEYSPACE = all(KEYSPACE, "it writes no keyspace");
const NO_NATIVE_KEYS = all([...NATIVE_ACCESS, ...NATIVE_NUMBERS], "it writes only a keyspace");
const OWN_USERS = all(NATIVE_ACCESS, "it copies no native users, and certificates name their cluster");
const LOST = "only the files that were lost knew of the lock-out";

/** The tenant's story up to an operation. `save` stores the state to which that goes back. */
async function tell<T>({ counters, users, keyspace }: Stage, site: Site, save: () => Promise<T>): Promise<T> {
  await Promise.all([counters.prepare(site.kv), users.prepare(site), keyspace.prepare(site)]);
  const saved = await save();
  await Promise.all([users.lockOut(site), keyspace.lockOut(site)]);
  await Promise.all([counters.advance(site.kv), keyspace.advance(site)]);
  return saved;
}

/** Resolves to the flags that restore this backup. */
async function backUp({ path }: Stage, site: Site): Promise<string> {
  const [id] = /\d{8}T\d{9}Z-\w+/.exec(await site.ctl(`backup run --once --to ${path}`)) ?? [];
  return `restore --from ${path} --id ${id ?? ""} --yes`;
}

/** For a source that is lost: a later backup has the lock-outs, but not the last numbers. */
async function tellWithLaterBackup(stage: Stage, site: Site): Promise<string> {
  const restore = await tell(stage, site, () => backUp(stage, site));
  await backUp(stage, site);
  await Promise.all([stage.counters.advance(site.kv), stage.keyspace.advance(site)]);
  return restore;
}

/** Restores into the running source, whose backup lacks the lock-outs. */
const inPlace =
  (flags: (stage: Stage) => string) =>
  async (stage: Stage): Promise<Outcome> => {
    const site = await stage.shared();
    await site.ctl(`${await tell(stage, site, () => backUp(stage, site))} ${flags(stage)}`);
    return { site, kv: site.kv };
  };

const saveSnapshot = async ({ keyspace, path }: Stage, site: Site) =>
  writeFileSync(path, await keyspace.snapshot(site));

/** A primary with the tenant, and a standby that has the same users and has applied their lock-outs. */
async function pair(stage: Stage): Promise<[Site, Site]> {
  const [primary, standby] = [await stage.newSite(), await stage.newSite()];
  await stage.users.prepare(standby);
  await tell(stage, primary, async () => {
    await primary.runAgent(stage.path);
    await primary.untilAgent(({ latestRestorableTime }) => latestRestorableTime !== undefined);
    await standby.runAgent(stage.path, "--standby");
    await primary.untilAgent((status) => status.standby?.reason === "Serving");
  });
  // The agent reads the users once in each of its intervals.
  const sinceMs = Date.now() + 1_000;
  await standby.untilAgent((status) => Date.parse(status.standby?.appliedTime ?? "") > sinceMs);
  return [primary, standby];
}

async function promote({ path }: Stage, site: Site, reason: string, ...flags: string[]): Promise<Outcome> {
  await site.runAgent(path, ...flags);
  await site.untilAgent(({ standby }) => standby?.reason === reason);
  return { site, kv: site.kv };
}

export const OPERATIONS: Readonly<Record<string, Operation>> = {
  "a rollback of the whole cluster": {
    covers: ["restore", "restore --whole-cluster", "restore --replace"],
    excused: {},
    run: inPlace(() => "--whole-cluster --replace"),
  },
  "a restore into a new cluster": {
    covers: ["restore --bootstrap"],
    excused: { revokedCertificates: "certificates name their cluster, so the new one refuses all of the old one's" },
    async run(stage) {
      const [source, site] = [await stage.shared(), await stage.newSite("--await-restore")];
      await stage.users.prepare(site, { isAdded: false });
      await site.ctl(await tellWithLaterBackup(stage, source));
      return { site, kv: site.kv };
    },
  },
  "a rollback of a key": {
    covers: ["restore --key"],
    excused: NO_KEYSPACE,
    run: inPlace(({ counters }) => `--key ${counters.prefix}balance`),
  },
  "a rollback of a prefix": {
    covers: [
      "restore --prefix",
      "restore --all",
      "restore --if-absent",
      "restore --to-prefix",
      "restore --strip-prefix",
    ],
    excused: NO_KEYSPACE,
    run: inPlace(({ counters }) => `--prefix ${counters.prefix} --replace`),
  },
  "a restore of a prefix into another cluster": {
    covers: [],
    excused: { ...NO_KEYSPACE, ...OWN_USERS },
    async run(stage) {
      const [source, site] = [await stage.shared(), await stage.newSite()];
      await site.ctl(`${await tell(stage, source, () => backUp(stage, source))} --prefix ${stage.counters.prefix}`);
      return { site, kv: site.kv };
    },
  },
  "a rollback of a keyspace": {
    covers: ["restore --keyspace"],
    excused: NO_NATIVE_KEYS,
    run: inPlace(({ keyspace }) => `--keyspace ${keyspace.name} --replace`),
  },
  "a copy of a keyspace": {
    covers: ["restore --as"],
    excused: NO_NATIVE_KEYS,
    async run(stage) {
      const keyspace = `${stage.keyspace.name}-copy`;
      const outcome = await inPlace(() => `--keyspace ${stage.keyspace.name} --as ${keyspace}`)(stage);
      await outcome.site?.ctl(`keyspace set ${keyspace} --password-login on`);
      return { ...outcome, keyspace };
    },
  },
  "a restore of a deleted keyspace": {
    covers: [],
    excused: NO_NATIVE_KEYS,
    async run(stage) {
      const [site, { name }] = [await stage.shared(), stage.keyspace];
      const restore = await tellWithLaterBackup(stage, site);
      await site.ctl(`keyspace delete ${name} --yes`);
      await site.ctl(`${restore} --keyspace ${name}`);
      return { site, kv: site.kv };
    },
  },
  "a rollback of a keyspace to a snapshot": {
    covers: ["keyspace restore --replace"],
    excused: NO_NATIVE_KEYS,
    async run(stage) {
      const site = await stage.shared();
      await tell(stage, site, () => saveSnapshot(stage, site));
      await site.ctl(`keyspace restore ${stage.keyspace.name} ${stage.path} --replace --yes`);
      return { site, kv: site.kv };
    },
  },
  "a restore of a snapshot into another cluster": {
    covers: ["keyspace restore"],
    excused: { ...NO_NATIVE_KEYS, keyspaceUsers: LOST, keyspaceRoles: LOST },
    async run(stage) {
      const [source, site] = [await stage.shared(), await stage.newSite()];
      await tell(stage, source, () => saveSnapshot(stage, source));
      await site.ctl(`keyspace restore ${stage.keyspace.name} ${stage.path} --password-login on`);
      return { site, kv: site.kv };
    },
  },
  "an import into the exporting cluster": {
    covers: ["import"],
    excused: NO_KEYSPACE,
    async run(stage) {
      const site = await stage.shared();
      await tell(stage, site, () => site.ctl(`export ${stage.path} --prefix ${stage.counters.prefix}`));
      await site.ctl(`import ${stage.path}`);
      return { site, kv: site.kv };
    },
  },
  "an import into embedded nodes that have lost their disks, twice": {
    covers: ["export", "offline data export"],
    excused: all([...KEYSPACE, ...NATIVE_ACCESS], "nodes without PD have neither users nor keyspaces"),
    async run({ counters, path, onEnd }) {
      const [address = ""] = await freeAddresses(1);
      const serverAddress = { ip: "127.0.0.1", port: Number(address.replace(/.*:/, "")) };
      const storeEngineOptions = { rocksDBOptions: { dbPath: path }, serverAddress };
      writeFileSync(`${path}.key`, randomBytes(32), { mode: 0o600 });
      const start = () => embed({ clusterKeyFile: `${path}.key`, storeEngineOptions });
      let kv = await start();
      onEnd(() => kv.close());
      await counters.prepare(kv);
      for (let loss = 0; loss < 2; loss++) {
        await rheactl(`--stores ${address} export ${path}.jsonl`);
        await counters.advance(kv);
        await kv.close();
        rmSync(path, { recursive: true });
        kv = await start();
        await rheactl(`--stores ${address} import ${path}.jsonl`);
      }
      return { kv };
    },
  },
  "a switchover": {
    covers: ["backup run --standby"],
    excused: {},
    async run(stage) {
      const [primary, standby] = await pair(stage);
      await primary.runAgent(stage.path, "--standby");
      return promote(stage, standby, "Serving");
    },
  },
  "a failover": {
    covers: ["backup run --failover-from-epoch"],
    excused: {},
    async run(stage) {
      const [primary, standby] = await pair(stage);
      await Promise.all([stage.counters.advance(primary.kv), stage.keyspace.advance(primary)]);
      await primary.stop();
      return promote(stage, standby, "Serving", "--failover-from-epoch", "1");
    },
  },
  "a drill": {
    covers: ["backup run --drill"],
    excused: all(NATIVE_NUMBERS, "the primary goes on, and the drill's writes are discarded"),
    run: async (stage) => promote(stage, (await pair(stage))[1], "Drill", "--standby", "--drill"),
  },
  "a start from copied folders": {
    covers: ["recover --from-copies"],
    excused: all([...NATIVE_ACCESS, ...KEYSPACE_ACCESS], LOST),
    async run(stage) {
      const site = await stage.newSite();
      const startFromCopy = await tell(stage, site, () => site.copyFolders());
      await startFromCopy();
      await site.kv.get(stage.counters.prefix);
      return { site, kv: site.kv };
    },
  },
  "a forced recovery": {
    covers: ["recover", "pd rebuild"],
    excused: {
      ...all([...NATIVE_NUMBERS, "etcdRevisions"], "it needs lost quorums: see sim/src/recovery"),
      ...all(NATIVE_ACCESS, "PD keeps them, and the stores' copies outlive PD: see e2e/revocation.test.ts"),
      ...all(KEYSPACE_ACCESS, LOST),
    },
  },
  "a rollback from the history of keys": {
    covers: ["rollback"],
    excused: all([...NATIVE_ACCESS, ...NATIVE_NUMBERS, ...KEYSPACE], "it is an ordinary transaction of its caller"),
  },
  "an atomic import": {
    covers: ["import --atomic"],
    excused: all([...NATIVE_ACCESS, ...NATIVE_NUMBERS, ...KEYSPACE], "it edits values in an ordinary transaction"),
  },
  "a migration from a running etcd": {
    covers: ["keyspace import", "keyspace cutover"],
    excused: {
      ...NO_NATIVE_KEYS,
      ...all(KEYSPACE, "it copies the present, and fails if that changes: see e2e/keyspace-files.test.ts"),
    },
  },
};
