import type { CommitOptions, RheaClient, Watch } from "@rhea/client";
import { APPLIER, TRANSACTION_LIMITS, policyCallsOf } from "@rhea/proto";
import type { DataStore, PolicyStore } from "./store.js";

/** A cluster's native keys as a {@link DataStore}. Closing it closes the client. */
export function nativeStore(client: RheaClient): DataStore {
  return {
    limits: { keys: TRANSACTION_LIMITS.keys, bytes: TRANSACTION_LIMITS.requestBytes },
    policies: policyStore(client),
    async read(keys) {
      // No snapshot is needed, because the commit checks the ownership records that it changes. A transactional read
      // would lock the keys and write to the raft log.
      const values = await client.multiGet(keys);
      return new Map(keys.map((key, index) => [key, values[index]]));
    },
    async commit({ checks, writes, applier }) {
      const transaction = client.atomic();
      for (const [key, value] of checks) transaction.check(key, value);
      for (const [key, value] of writes)
        if (value === undefined) transaction.delete(key);
        else transaction.put(key, value, { ttlMs: Infinity });
      const options: CommitOptions & { [APPLIER]: string | undefined } = { [APPLIER]: applier };
      return (await transaction.commit(options)).ok;
    },
    usage: async (prefix) => (await client.usage({ prefix, depth: 0 })).entries[0]?.bytes ?? 0,
    watch: async (prefix, signal) => changedKeys(await client.watch({ prefix, signal, atomic: false })),
    close: () => client.close(),
  };
}

function policyStore(client: RheaClient): PolicyStore {
  return {
    featureLevel: async () => (await client.admin.clusterInfo()).featureLevel,
    has: (policy) => policyCallsOf(client).has(policy),
    set: (policy) => policyCallsOf(client).set(policy),
    scan: (prefix, start) => client.iterator({ prefix, start }),
  };
}

async function* changedKeys(watch: Watch): AsyncGenerator<string> {
  for await (const { key } of watch) yield key.toString();
}
