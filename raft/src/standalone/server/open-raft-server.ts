/**
 * Starts a standalone raft server in any environment: opens its storage, starts its groups and listens. It closes them
 * in reverse order.
 */
import { RheaError, withClosers, type Closers, type RpcServer } from "@rhea/common";
import { FEATURE_LEVEL } from "@rhea/proto";
import {
  claimIdentity,
  createIdentity,
  readIdentity,
  identityVerifier,
  type IdentityDirectories,
} from "../../identity/identity.js";
import { watchIdentity } from "../../identity/identity-watch.js";
import { IncarnationRegistry } from "../../identity/incarnation-registry.js";
import { openLog } from "../../log/index.js";
import { createRaftHost, resolveLimits } from "../../node/index.js";
import type { RaftServer, RaftServerEnvironment, RaftServerOptions } from "./api.js";
import { writeFirstMembers } from "./first-members.js";
import { withReplacementAdvice } from "./replacement-advice.js";
import { ServedGroups } from "./served-groups.js";
import { ownPeer, requireElectable, type Settings } from "./settings.js";

const SERVER_GRACE_MS = 200;

/**
 * Starts a server in directories that the caller has made and locked; `unlock` is called at its end, also if it does
 * not start. Resolves once it serves and all snapshots are loaded.
 */
export function openRaftServer(
  settings: Settings,
  options: RaftServerOptions,
  env: RaftServerEnvironment,
  unlock: () => Promise<void>,
): Promise<RaftServer> {
  const { clusterId, storeId, address } = settings;
  const { net, rng } = env;
  const failure = watchFailure(settings, options, env);
  const { onFatal } = failure;
  return withClosers(async (closers) => {
    closers.add(unlock);
    const opening = requireData(settings, env).then(() => openStorage(settings, options, env, failure, closers));
    const { log, incarnation, uuid, known } = await opening.catch(rethrowWithAdvice(settings));
    const { tickMs, electionTicks } = resolveLimits(options.limits);
    const electionMs = tickMs * electionTicks;
    const groups = new ServedGroups({ ...env, settings, log, removalGraceMs: electionMs, onFatal });
    const host = createRaftHost({
      clusterId,
      storeId,
      incarnation,
      address,
      log,
      ...env,
      bootNonce: rng.bytes(16),
      featureLevel: FEATURE_LEVEL,
      snapshotDirectory: `${settings.dataDirectory}/staging`,
      limits: options.limits,
      readOnly: options.readOnly,
      directoryCheck: { id: Buffer.from(uuid, "hex"), hasJoined: () => groups.hasJoined, known },
      onUnknownPeer: (message) => groups.onUnknownPeer(message),
      onNewerPeer: (message) => groups.onNewerPeer(message),
      onRemoved: (groupId) => groups.onRemoved(groupId),
      onReplicatorStateChange: (change) => options.onReplicatorStateChange?.(change),
      onFatal,
    });
    await groups.start(closers.keep(host));

    const server: RpcServer = options.server ?? net.createServer();
    const raft: RaftServer = {
      storeId,
      address,
      host,
      node: (groupId) => groups.node(groupId),
      logStats: () => log.stats(),
      describe: () => host.describe(),
      close: async () => {
        if (failure.error === undefined) await host.transferAllLeaders(2 * electionMs);
        await closers.close();
      },
    };
    host.addServices(server, { cli: options.disableCli !== true });
    options.addServices?.(server, raft);
    host.start();
    if (options.server === undefined) {
      closers.add(() => server.close(SERVER_GRACE_MS));
      await server.listen(settings.listen);
    }
    // A group that fails to start does not fail the server. Its node reports the error.
    await Promise.allSettled([...host.groups()].map((node) => node.started()));
    return raft;
  });
}

/**
 * Records the first members of the groups that have never run in the directories, which the caller has made and locked.
 * The next start begins them. Throws ALREADY_EXISTS if there is none.
 */
export function initGroups(settings: Settings, options: RaftServerOptions, env: RaftServerEnvironment): Promise<void> {
  return withClosers(async (closers) => {
    const opening = openStorage(settings, options, env, watchFailure(settings, options, env), closers);
    const { log } = await opening.catch(rethrowWithAdvice(settings));
    const groups = settings.groups.filter(({ groupId }) => log.group(groupId)?.lifecycle === undefined);
    if (groups.length === 0) {
      const why = `all groups have already run in ${settings.dataDirectory}`;
      throw new RheaError("ALREADY_EXISTS", `${why}: nothing was changed; keep initRaftServer out of the usual start`);
    }
    for (const { groupId, firstMembers } of groups) {
      ownPeer(settings, groupId, firstMembers);
      requireElectable(groupId, firstMembers);
    }
    for (const { groupId, firstMembers } of groups)
      await writeFirstMembers(env.disk, settings.dataDirectory, groupId, firstMembers);
    await closers.close();
  });
}

const rethrowWithAdvice =
  (settings: Settings) =>
  (error: unknown): never => {
    throw error instanceof RheaError ? withReplacementAdvice(error, settings) : error;
  };

/** An unmounted volume looks like a new directory, and a majority of such members would elect a leader without data. */
async function requireData({ dataDirectory, logDirectory, joins }: Settings, { disk }: RaftServerEnvironment) {
  if (joins || (await readIdentity({ disk, dataDirectory, logDirectory })) !== undefined) return;
  // `claim` has a better message for a log without its identity.
  if ((await disk.list(logDirectory)).length > 0) return;
  throw new RheaError("DISK_LOST", `${dataDirectory} has no data. To begin a new group, run initRaftServer once`);
}

/** The first error that stops the server. */
interface Failure {
  error: RheaError | undefined;
  readonly onFatal: (error: RheaError) => void;
}

/** Without the user's `onFatal` the error is thrown where nothing catches it. */
function watchFailure(
  settings: Settings,
  options: RaftServerOptions,
  { logger, scheduler }: RaftServerEnvironment,
): Failure {
  const failure: Failure = {
    error: undefined,
    onFatal: (cause) => {
      if (failure.error !== undefined) return;
      const error = withReplacementAdvice(cause, settings);
      failure.error = error;
      logger.log("error", "the raft server is stopping", { code: error.code, why: error.message });
      if (options.onFatal !== undefined) options.onFatal(error);
      else {
        scheduler.nextTurn(() => {
          throw error;
        });
      }
    },
  };
  return failure;
}

/** Claims the directories and opens the log, which must belong with the data. */
async function openStorage(
  settings: Settings,
  { sync, segmentBytes, cacheBytes }: RaftServerOptions,
  env: RaftServerEnvironment,
  failure: Failure,
  closers: Closers,
) {
  const { clusterId, storeId, address, dataDirectory, logDirectory } = settings;
  const { disk, clock, scheduler, logger } = env;
  const directories: IdentityDirectories = { disk, dataDirectory, logDirectory };
  const { incarnation, previousIncarnation, uuid } = await claim(directories, settings, env);
  const identity = { clusterId, storeId, name: address, uuid, incarnation };
  closers.keep(watchIdentity(identityVerifier(directories, identity), scheduler, failure.onFatal));
  const logOptions = { disk, directory: logDirectory, clock, logger };
  const log = await openLog({ ...logOptions, incarnation, sync, segmentBytes, cacheBytes, onFailed: failure.onFatal });
  // A disk that failed is not written again, not even to say that the log was closed.
  closers.add(async () => {
    if (failure.error?.code !== "DISK_FAILED") await log.close();
  });
  if (log.newestIncarnation > previousIncarnation) {
    const incarnations = `incarnation ${log.newestIncarnation}, but the data only by ${previousIncarnation}`;
    throw new RheaError("DISK_LOST", `${logDirectory}: the log was written by ${incarnations}: one of them is stale`);
  }
  const known = await IncarnationRegistry.open({ disk, directory: dataDirectory, onFailed: failure.onFatal });
  closers.add(() => (failure.error === undefined ? known.flush() : undefined));
  return { log, incarnation, uuid, known };
}

async function claim(directories: IdentityDirectories, settings: Settings, { rng }: RaftServerEnvironment) {
  const { disk, dataDirectory, logDirectory } = directories;
  const { clusterId, storeId, address } = settings;
  if ((await readIdentity(directories)) === undefined) {
    const left = await disk.list(logDirectory);
    if (left.length > 0) {
      const why = `${logDirectory} holds a log (${left[0] ?? ""}), but neither it nor ${dataDirectory} says whose it is`;
      throw new RheaError("DISK_LOST", why);
    }
    const uuid = rng.bytes(16).toString("hex");
    await createIdentity(directories, { clusterId, storeId, name: address, uuid });
  }
  const identity = await claimIdentity(directories);
  if (identity.clusterId !== clusterId) {
    throw new RheaError(
      "CLUSTER_MISMATCH",
      `${dataDirectory} belongs to cluster ${identity.clusterId}, not ${clusterId}`,
    );
  }
  if (identity.name !== address) {
    const advice =
      "a process keeps its address. Where IP addresses change, name the members by host name and set `listen`. " +
      "To move a member, add a new one there and remove this one's peer";
    throw new RheaError("INVALID_CONFIG", `${dataDirectory} belongs to ${identity.name}, not ${address}: ${advice}`);
  }
  return identity;
}
