/**
 * Starts a PD member: locks its directory, loads its identity, joins the raft group, and opens the engine and the
 * services. It works in any environment, and closes in reverse order.
 */
import {
  RheaError,
  openMemberPorts,
  withClosers,
  writeError,
  type Closers,
  type Disk,
  type MemberPorts,
  type PortsConfig,
} from "@rhea/common";
import { watchIdentity } from "@rhea/raft";
import type { KvEngine, StoreEnvironment } from "@rhea/store";
import type { ClusterSettings } from "../cluster/index.js";
import { Announcer, joinMembers, MemberRegistry, removedMemberError } from "../members/index.js";
import {
  FIRST_MEMBER,
  Records,
  markReady,
  openEngineMetadata,
  openMemberIdentity,
  setMemberId,
  verifyMemberIdentity,
  type EngineMetadataOptions,
  type EngineMetadataStore,
  type MemberIdentity,
} from "../metadata/index.js";
import type { Plugins } from "../plugins/index.js";
import { createPd, type InitMode, type Pd } from "../service/index.js";

export interface MemberConfig extends PortsConfig {
  /** Undefined: that of the directory, of the members that it joins, or a new one. */
  readonly clusterId: number | undefined;
  /** Clusters of which the directory may be a copy: such a copy adopts `clusterId`. Default none. */
  readonly copyOf?: readonly number[];
  readonly name: string;
  /** `host:port` to listen on; port 0 picks a free one. */
  readonly address: string;
  /** Where others reach it; undefined: where it listens. */
  readonly advertiseAddress: string | undefined;
  readonly dataDir: string;
  /** Members to join if the directory is empty; afterwards, extra addresses at which to find members. */
  readonly join: readonly string[];
  /** An empty directory is a lost disk. */
  readonly isExpected: boolean;
  /**
   * An empty directory reinitializes PD for stores that have data: its metadata counts as lost until rebuilt. Default
   * false.
   */
  readonly beginsWithoutRecords?: boolean;
  /** Default: an empty directory begins a new cluster. */
  readonly init?: InitMode | undefined;
  /** A cluster that this member bootstraps refuses clients until a restore has finished. Default false. */
  readonly awaitRestore?: boolean | undefined;
  readonly settings: ClusterSettings;
  /** Version of the build, and the highest feature level that it supports. */
  readonly version: string;
  readonly featureLevel: number;
  readonly raft?: NonNullable<EngineMetadataOptions["raft"]>;
}

/** What a member needs beside its configuration. */
export interface MemberDependencies {
  readonly env: StoreEnvironment;
  /** Default none. */
  readonly plugins?: Plugins;
  /** Opens the key-value engine in a directory; this also locks it. */
  readonly openKv: (directory: string) => Promise<KvEngine>;
  /** Opens the status pages; `member` gives undefined until the process serves. */
  readonly openStatus: (member: () => Pd | undefined) => Promise<{ readonly address: string; close(): Promise<void> }>;
  /** A disk failed, an invariant broke, or this member was removed (STALE_IDENTITY): the process must stop. */
  readonly onFatal: (error: RheaError) => void;
  /** Called with the cluster's log level, "" for the process's own, when it changes. */
  readonly onLogLevel: (level: string) => void;
  /**
   * Throws INVALID_ARGUMENT unless the text is CAs in PEM that do not conflict with those of the host and the other
   * guests. Absent where there is no TLS.
   */
  readonly checkAuthorities?: (pem: string, ofGuests: readonly string[]) => void;
}

export interface RunningPd {
  readonly clusterId: number;
  /** Where it serves clients, stores and members. */
  readonly address: string;
  readonly statusAddress: string;
  /** Resolves when it leads, or is a voter in contact with the leader. Rejects when it is closed before. */
  readonly ready: Promise<void>;
  /** Transfers leadership, refuses new calls, makes everything durable, stops. */
  close(): Promise<void>;
}

const CLOSE_GRACE_MS = 1000;
const LEADER_TRANSFER_MS = 3000;

/**
 * Starts a member; it serves when this resolves, and leads or follows when `ready` does. A new member that joins waits
 * here for an answer of PD's leader, with its status pages open. Throws INVALID_CONFIG, DISK_LOST, STALE_IDENTITY,
 * LOCKED, CORRUPTION, UNAVAILABLE (address taken).
 */
export async function startMember(config: MemberConfig, dependencies: MemberDependencies): Promise<RunningPd> {
  const { dataDir } = config;
  for (const directory of [dataDir, `${dataDir}/snapshots`]) await prepareDirectory(dependencies.env.disk, directory);
  return withClosers(async (closers) => {
    let pd: Pd | undefined = undefined;
    const locked = await lockDirectory(config, dependencies, closers, () => pd);
    const metadata = await openMetadata(config, dependencies, locked, closers, () => pd?.onGroupChange());
    const { member, announcer, address } = await serve(config, dependencies, locked, metadata, closers);
    pd = member;
    announcer.announce();
    const ready = member.untilReady();
    ready.catch(() => undefined); // callers that await it still get the error
    return {
      clusterId: locked.identity.clusterId,
      address,
      statusAddress: locked.statusAddress,
      ready,
      close: async () => {
        const coordinators = [member.leading, ...member.guests.map(({ coordinator }) => coordinator)];
        // Errors are ignored here. Closing flushes again, and reports a failure for the host cluster.
        await Promise.allSettled(coordinators.flatMap((one) => one?.writeBehind.flush() ?? []));
        await metadata.transferLeadership(LEADER_TRANSFER_MS);
        announcer.close();
        await closers.close();
      },
    };
  });
}

/** A locked data directory, with the identity of its member. */
interface LockedDirectory {
  readonly kv: KvEngine;
  readonly identity: MemberIdentity;
  readonly registry: MemberRegistry;
  readonly statusAddress: string;
}

async function lockDirectory(
  config: MemberConfig,
  dependencies: MemberDependencies,
  closers: Closers,
  serving: () => Pd | undefined,
): Promise<LockedDirectory> {
  const { disk, rng, logger } = dependencies.env;
  const { name, dataDir, clusterId, copyOf = [] } = config;
  // First of all: this takes the lock on the directory.
  const kv = closers.keep(await dependencies.openKv(`${dataDir}/data`));
  kv.failed?.catch(dependencies.onFatal);
  const identityOptions = { disk, rng, directory: dataDir, name, clusterId, copyOf };
  const found = await openMemberIdentity({
    ...identityOptions,
    joins: config.join.length > 0,
    isExpected: config.isExpected,
    reinitializes: config.beginsWithoutRecords === true,
  });
  const status = closers.keep(await dependencies.openStatus(serving));
  const registry = new MemberRegistry(logger, { disk, directory: dataDir });
  await registry.load();
  closers.add(() => registry.flush());
  const identity = await idOf(found, config, registry, dependencies.env);
  if (registry.get(identity.memberId)?.state === "removed") throw removedMemberError(identity.memberId);
  return { kv, identity, registry, statusAddress: status.address };
}

/**
 * Starts this member's peer of PD's group. Once that has the records, the directory is marked: from then on an empty
 * one is a lost disk.
 */
async function openMetadata(
  { dataDir, raft }: MemberConfig,
  { env, onFatal }: MemberDependencies,
  { kv, identity, registry }: LockedDirectory,
  closers: Closers,
  onChanged: () => void,
): Promise<EngineMetadataStore> {
  const { clusterId, memberId, incarnation } = identity;
  const watch = closers.keep(
    watchIdentity(() => verifyMemberIdentity(env.disk, dataDir, identity), env.scheduler, onFatal),
  );
  let isMarked = identity.isReady;
  let metadata: EngineMetadataStore | undefined = undefined;
  const onGroupChange = (): void => {
    onChanged();
    if (isMarked || metadata?.group.isLoaded !== true) return;
    isMarked = true;
    markReady(env.disk, dataDir, identity).catch((thrown: unknown) => {
      const { code, message } = writeError(dataDir, thrown);
      watch.fail(new RheaError(code === "DISK_FULL" ? code : "DISK_FAILED", message, { cause: thrown }));
    });
  };
  metadata = await openEngineMetadata({
    env,
    kv,
    clusterId,
    memberId,
    incarnation,
    bootNonce: env.rng.bytes(16),
    logDirectory: `${dataDir}/log`,
    snapshotDirectory: `${dataDir}/snapshots`,
    expect: identity.isReady ? "known" : memberId === FIRST_MEMBER ? "first" : "joining",
    resolve: (id) => registry.resolve(id),
    resolveRaft: (id) => registry.resolveRaft(id),
    storeName: (id) => registry.get(id)?.name,
    raft,
    onChanged: onGroupChange,
    onFatal: (error) => watch.fail(error),
  });
  closers.keep(metadata);
  onGroupChange();
  return metadata;
}

/** Makes the service and opens its ports. */
async function serve(
  config: MemberConfig,
  { env, plugins, onFatal, onLogLevel, checkAuthorities }: MemberDependencies,
  { identity, registry }: LockedDirectory,
  metadata: EngineMetadataStore,
  closers: Closers,
) {
  const { clock, scheduler, logger } = env;
  const { name, settings, version, featureLevel, copyOf = [] } = config;
  const { clusterId, memberId, uuid, incarnation } = identity;
  let ports: MemberPorts | undefined = undefined;
  const advertised = () => ports?.advertised ?? { address: config.advertiseAddress ?? "" };
  const self = () => ({ memberId, name, ...advertised(), incarnation, uuid, version, featureLevel });
  const announcer = new Announcer({
    net: env.net,
    registry,
    join: config.join,
    request: () => ({ header: { clusterId }, ...self(), uuid: Buffer.from(uuid, "hex") }),
    onRefused: (error) => {
      // Record the removal locally, so that later starts know of it without contacting another member.
      if (error.code === "STALE_IDENTITY") registry.learn([{ ...self(), state: "removed" }]);
      void registry.flush().then(() => onFatal(error));
    },
  });
  closers.add(() => ports?.close(CLOSE_GRACE_MS));
  const member = createPd({
    clusterId,
    copyOf,
    self,
    registry,
    settings,
    metadata,
    revocations: (await new Records(metadata).config()).revocations?.list,
    plugins,
    clock,
    scheduler,
    logger,
    onLogLevel,
    announce: () => announcer.announce(),
    probeMember: (address) => announcer.probe(address),
    trustGuests: (authorities) => ports?.trustGuests(authorities),
    checkAuthorities,
    awaitRestore: config.awaitRestore,
    hasRandomId: config.clusterId === undefined,
    init: config.init,
    beginsWithoutRecords: config.beginsWithoutRecords === true,
  });
  closers.keep(member);
  ports = await openMemberPorts(config, {
    ...env,
    isRevoked: (caller) => member.isRevoked(caller),
    guests: await new Records(metadata).guestAuthorities(),
    addTo: (server) => {
      member.serve(server);
      metadata.addServices(server);
    },
  });
  return { member, announcer, address: ports.bound };
}

/** This member's identity with its id: a new one that joins asks PD's leader for it. */
async function idOf(
  identity: MemberIdentity,
  config: MemberConfig,
  registry: MemberRegistry,
  env: StoreEnvironment,
): Promise<MemberIdentity> {
  if (identity.memberId !== 0) return identity;
  const { name, dataDir } = config;
  if (config.join.length === 0) {
    throw new RheaError(
      "INVALID_CONFIG",
      `${dataDir} belongs to PD ${name}, which was to join a cluster and has not yet: join must name PD's members`,
    );
  }
  const request = {
    name,
    address: config.advertiseAddress ?? "",
    uuid: Buffer.from(identity.uuid, "hex"),
    version: config.version,
    featureLevel: config.featureLevel,
  };
  const joining = { ...env, addresses: config.join, clusterId: identity.clusterId, request };
  const { clusterId, memberId, members } = await joinMembers(joining);
  registry.learn(members);
  await registry.flush();
  return setMemberId(env.disk, dataDir, identity, { clusterId, memberId });
}

async function prepareDirectory(disk: Disk, directory: string): Promise<void> {
  try {
    await disk.mkdir(directory);
  } catch (cause) {
    const { message } = RheaError.from(cause);
    throw new RheaError("DISK_FAILED", `${message}: dataDir must be a writable directory, or not exist yet`, { cause });
  }
}
