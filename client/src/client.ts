/** Assembles a client from its parts: the public calls, the sender that delivers them, the router and the PD client. */
import { RheaError, sleep, retry } from "@rhea/common";
import { IDEMPOTENCY, POLICY_CALLS, STANDBY_CALLS, type Store } from "@rhea/proto";
import { createAdminCalls, type Admin } from "./admin/admin.js";
import { PdClient } from "./admin/pd-client.js";
import { DATA_CALLS } from "./arguments/data-calls.js";
import { withChecks } from "./arguments/signature.js";
import type { CacheCalls } from "./cache/cache.js";
import { createCacheCalls } from "./cache/running-cache.js";
import { createAtomicCalls, type AtomicCalls } from "./calls/atomic.js";
import { createBatchCalls, type BatchCalls } from "./calls/batch.js";
import { createExecuteCalls, type ExecuteCalls } from "./calls/execute.js";
import { createInvokeCalls, type InvokeCalls } from "./calls/invoke.js";
import type { CallContext } from "./calls/call-context.js";
import { createMultiKeyCalls, type MultiKeyCalls } from "./calls/multi-key.js";
import { createRaiseCalls, type RaiseCalls } from "./calls/raise.js";
import { createScanCalls, type ScanCalls } from "./calls/scan.js";
import { createSequenceCalls, type SequenceCalls } from "./calls/sequences.js";
import { createSingleKeyCalls, type SingleKeyCalls } from "./calls/single-key.js";
import { RoutedStandbyCalls } from "./calls/standby.js";
import { createUsageCalls, type UsageCalls } from "./calls/usage.js";
import type { ClientEnvironment } from "./environment.js";
import { createHistoryCalls, type HistoryCalls } from "./history/history-calls.js";
import { createPolicyCalls } from "./history/policy-calls.js";
import { KnownCluster } from "./known-cluster.js";
import type { RenewCalls } from "./locks/keep-alive.js";
import { createIdempotentCalls } from "./locks/idempotent-lock.js";
import { createLockCalls, type LockCalls } from "./locks/lock-calls.js";
import { resolveOptions, timeoutOf, type CallOptions, type ConnectOptions } from "./options.js";
import { Router, type RouteSource } from "./routing/router.js";
import { pdRoutes, StoreRoutes } from "./routing/sources.js";
import { CachedStores, serviceHint } from "./routing/store-hints.js";
import { Sender } from "./sending/sender.js";
import { createScanPageCalls, type ScanPageCalls } from "./snapshots/scan-page.js";
import { createSnapshotCalls, type SnapshotCalls } from "./snapshots/snapshot.js";
import { Timestamps, type TimestampCalls } from "./timestamps/timestamp-calls.js";
import { createRetryDependencies } from "./watch/retries.js";
import { createTransactionCalls, type TransactionCalls } from "./transactions/transaction-calls.js";
import { createWatchCalls, type WatchCalls } from "./watch/watch-calls.js";

/** Counters since the client was made. */
export interface ClientStats {
  /** Messages with operations sent to stores, and the operations in them. */
  readonly messages: number;
  readonly operations: number;
  /** Streams opened. */
  readonly streams: number;
  /** Attempts beyond the first of each operation. */
  readonly retries: number;
  /** Operations without a response at the moment. */
  readonly outstanding: number;
  /** Route lookups asked of PD or stores, and those that brought nothing. */
  readonly lookups: number;
  readonly failedLookups: number;
  /** Client ids used for exactly-once writes. */
  readonly sessions: number;
}

/**
 * A client of one cluster. Safe to share; make one per process. Keys and values are strings (UTF-8) or bytes, values
 * come back as Buffer. Every call takes `timeoutMs`, a budget over all retries, and `signal`. Calls reject with a
 * RheaError: INVALID_ARGUMENT, KEY_TOO_LARGE, VALUE_TOO_LARGE, BATCH_TOO_LARGE before anything is sent;
 * DEADLINE_EXCEEDED, CANCELLED and SHUTTING_DOWN with `details.maybeApplied` for writes. Every write is applied at most
 * once, however often it is retried. Calls that are not awaited may take effect in any order.
 */
export interface RheaClient
  extends
    SingleKeyCalls,
    MultiKeyCalls,
    ScanCalls,
    ScanPageCalls,
    SnapshotCalls,
    SequenceCalls,
    HistoryCalls,
    UsageCalls,
    RaiseCalls,
    BatchCalls,
    AtomicCalls,
    TransactionCalls,
    LockCalls,
    RenewCalls,
    ExecuteCalls,
    InvokeCalls,
    WatchCalls,
    CacheCalls,
    TimestampCalls {
  /** Administration through PD. Calls reject with INVALID_ARGUMENT where no PD was given. */
  readonly admin: Admin;
  /** Resolves once the cluster answers a route lookup. Rejects with DEADLINE_EXCEEDED and the cause. */
  ready(options?: CallOptions): Promise<void>;
  stats(): ClientStats;
  /**
   * Rejects what is outstanding with SHUTTING_DOWN and closes all connections. Held locks and keep-alives are lost.
   * Idempotent.
   */
  close(): Promise<void>;
}

const READY_PAUSE_MS = 100;

async function waitReady(
  router: Router,
  env: ClientEnvironment,
  timeoutMs: number,
  signal: AbortSignal | undefined,
): Promise<void> {
  const deadlineMs = env.clock.monotonicMs() + timeoutMs;
  await retry(() => router.lookup(""), {
    isRetryable(cause) {
      if (signal?.aborted === true) throw new RheaError("CANCELLED", "cancelled by the caller", { cause });
      return cause.retryable || cause.code === "DEADLINE_EXCEEDED";
    },
    beforeRetry(cause) {
      if (env.clock.monotonicMs() + READY_PAUSE_MS < deadlineMs) return sleep(env.scheduler, READY_PAUSE_MS);
      const message = `the cluster did not answer within ${timeoutMs} ms; last error: ${cause.code}: ${cause.message}`;
      throw new RheaError("DEADLINE_EXCEEDED", message, { cause });
    },
  });
}

/** Makes a client. Nothing is connected before the first call. Throws INVALID_ARGUMENT for wrong options. */
export function createClient(options: ConnectOptions, env: ClientEnvironment): RheaClient {
  const resolved = resolveOptions(options);
  const cluster = new KnownCluster(resolved.clusterId);
  const pd = new PdClient(env, resolved.pd, cluster, resolved.restoreEpoch);
  const cached = new CachedStores(env.storeCache, cluster);
  const storeRoutes: StoreRoutes = new StoreRoutes({
    net: env.net,
    scheduler: env.scheduler,
    cluster,
    known: () => [...resolved.stores, ...router.addresses().values()],
    hints: () => [serviceHint(resolved.stores.length > 0 ? [] : resolved.pd), cached.hint()],
  });
  const learn = (stores: readonly Store[]): void => {
    for (const { storeId, address } of stores) router.learnAddress(storeId, address);
  };
  const sources: RouteSource[] = pd.isConfigured ? [pdRoutes(pd, learn), storeRoutes] : [storeRoutes];
  const onStores = (): void => cached.save(router.addresses().values());
  const router: Router = new Router({ clock: env.clock, scheduler: env.scheduler, sources, onStores });
  const sender = new Sender(resolved, env, router, cluster);
  const { clock, scheduler, mayBeUser } = env;
  const shared = { sender, router, clock, scheduler, cluster, mayBeUser };
  const ctx: CallContext = { ...shared, options: resolved, openSnapshots: new Set() };
  const singleKey = createSingleKeyCalls(ctx);
  const timestamps = new Timestamps(pd, env.scheduler, resolved.timeoutMs);
  const retrying = createRetryDependencies(ctx, env);
  const locks = createLockCalls(ctx, env, retrying);
  // Calls must be own properties that do not use `this`: `withChecks` and `embed` copy this object by spreading it.
  const client: RheaClient = {
    ...locks.calls,
    ...timestamps.calls,
    ...singleKey,
    ...createMultiKeyCalls(ctx),
    ...createScanCalls(ctx, env),
    ...createScanPageCalls(ctx),
    ...createSnapshotCalls(ctx),
    ...createSequenceCalls(ctx),
    ...createHistoryCalls(ctx),
    ...createUsageCalls(ctx),
    ...createRaiseCalls(ctx),
    ...createAtomicCalls(ctx),
    ...createTransactionCalls(ctx, env.rng),
    ...createExecuteCalls(ctx),
    ...createInvokeCalls(ctx),
    ...createBatchCalls(singleKey),
    ...createWatchCalls(ctx, retrying),
    ...createCacheCalls(ctx, retrying, env.warn),
    admin: createAdminCalls(pd, resolved.timeoutMs, env),
    ready: async (call) => waitReady(router, env, timeoutOf(call, resolved.timeoutMs), call?.signal),
    stats: () => ({ ...sender.stats(), ...router.stats }),
    async close() {
      sender.close();
      for (const snapshot of ctx.openSnapshots) void snapshot.close();
      storeRoutes.close();
      timestamps.close();
      pd.close();
      locks.close();
    },
  };
  return Object.assign(withChecks(client, DATA_CALLS), {
    [STANDBY_CALLS]: new RoutedStandbyCalls(ctx, pd),
    [POLICY_CALLS]: createPolicyCalls(ctx),
    [IDEMPOTENCY]: createIdempotentCalls(ctx),
  });
}

/** Creates only the admin API. Throws INVALID_ARGUMENT for wrong options. */
export function createAdmin(
  options: Pick<ConnectOptions, "clusterId" | "timeoutMs"> & { readonly pd: readonly string[] },
  env: ClientEnvironment,
): Admin {
  const resolved = resolveOptions(options);
  const pd = new PdClient(env, resolved.pd, new KnownCluster(resolved.clusterId));
  return createAdminCalls(pd, resolved.timeoutMs, env);
}
