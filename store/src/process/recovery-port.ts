/**
 * The only port of a store whose disk was rejected as stale, or that is in recovery mode. Its replicas may be outdated
 * or under repair, so it serves `rheactl recover` but neither clients nor raft. It sends no heartbeats, and therefore
 * announces its address to PD separately.
 */
import { RheaError, openMemberPorts, type RpcServer } from "@rhea/common";
import { PdMethods, STORE_RECONNECT_MS } from "@rhea/proto";
import type { Identity } from "@rhea/raft";
import type { StoreEngineOptions, StoreEnvironment } from "../base/api.js";
import type { StoreEngineCore } from "../engine/store-engine.js";
import { PdChannel } from "../pd-client/pd-channel.js";
import type { RevocationCache } from "../pd-client/revocation-cache.js";
import type { StoreConfig } from "./config.js";
import type { RecoveryService } from "../recovery/recovery-service.js";

const ANNOUNCE_MS = STORE_RECONNECT_MS / 6;
const CALL_MS = 2_000;
const GRACE_MS = 200;

/** Engine options in recovery mode: groups skip the stale-disk check and cannot reach other stores. */
export const ISOLATED = {
  staleDiskCheck: undefined,
  placeKeyspace: undefined,
  compareIntervalMs: 0,
  resolveStore: () => undefined,
} satisfies Partial<StoreEngineOptions>;

interface Served {
  readonly engine: StoreEngineCore;
  readonly recovery: RecoveryService;
  readonly identity: Identity;
  readonly revocations: Pick<RevocationCache, "isRevoked">;
}

/** Serves the recovery calls, and keeps telling PD where. All other calls fail with UNAVAILABLE: "store NAME `why`". */
export async function openRecoveryPort(
  config: StoreConfig,
  env: StoreEnvironment,
  { engine, recovery, identity, revocations }: Served,
  why: string,
): Promise<{ readonly address: string; close(): Promise<void> }> {
  const ports = await openMemberPorts(config, {
    ...env,
    isRevoked: revocations.isRevoked,
    hasOnePort: true,
    addTo: (server) => {
      engine.addServices(refusing(server, new RheaError("UNAVAILABLE", `store ${config.name} ${why}`)));
      recovery.addTo(server);
    },
  });
  const store = (recovery.store = { ...recovery.store, address: ports.advertised.address });
  const pd = new PdChannel({ ...env, addresses: config.pd });
  let isOpen = true;
  const announce = async (): Promise<void> => {
    await pd
      .call(PdMethods.AnnounceStore, { header: { clusterId: identity.clusterId }, store }, CALL_MS)
      .catch((error: unknown) => env.logger.log("debug", "could not reach PD", { error: String(error) }));
    if (isOpen) timer = env.scheduler.setTimer(ANNOUNCE_MS, () => void announce());
  };
  let timer = env.scheduler.setTimer(0, () => void announce());
  return {
    address: ports.bound,
    close() {
      isOpen = false;
      timer.cancel();
      pd.close();
      return ports.close(GRACE_MS);
    },
  };
}

/** Unregistered methods would look like an older build, which callers do not retry. */
function refusing(server: RpcServer, error: RheaError): RpcServer {
  return {
    unary: (method) => server.unary(method, () => Promise.reject(error)),
    stream: (method) => server.stream(method, (stream) => stream.close(error)),
    listen: (address) => server.listen(address),
    close: (graceMs) => server.close(graceMs),
  };
}
