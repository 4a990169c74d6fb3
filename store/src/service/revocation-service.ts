/** Tells a user when its certificates were revoked. A gateway asks this, because only it sees its callers' ones. */
import type { RpcServer } from "@rhea/common";
import { KvMethods, type RevocationList, type StoreInit } from "@rhea/proto";
import { requireCluster } from "../base/protocol.js";

interface Dependencies {
  readonly identity: { readonly clusterId: number; readonly storeId: number };
  readonly revocations: { readonly list: RevocationList };
  readonly addresses: { all(): readonly StoreInit[] };
}

export function addRevocationService(server: RpcServer, { identity, revocations, addresses }: Dependencies): void {
  server.unary(KvMethods.Revocation, async ({ clusterId }, { caller }) => {
    requireCluster(clusterId, identity);
    return {
      beforeMs: caller === undefined ? 0 : revocations.list.beforeMs(caller),
      storeAddresses: addresses.all().flatMap(({ address }) => address || []),
    };
  });
}
