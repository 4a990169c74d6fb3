import assert from "node:assert/strict";
import type { KeyspaceAdmin, KeyspaceRef } from "@rhea/client";
import { KeyspaceInfo, KeyspaceState, type KeyspaceInfoInit } from "@rhea/proto";
import { KeyValue, LeaseGrantRequest } from "@rhea/proto/etcd";

interface Held {
  info: KeyspaceInfo;
  readonly keys: KeyValue[];
  readonly leases: LeaseGrantRequest[];
}

const infoOf = (init: KeyspaceInfoInit) => KeyspaceInfo.decode(KeyspaceInfo.encode(init).finish());
const unsupported = () => assert.fail("these keyspaces have no history");

/** Keyspaces in a map, which fail the test when they are used against the rules of {@link KeyspaceAdmin}. */
export function mapKeyspaces(): { readonly held: Map<string, Held>; readonly keyspaces: KeyspaceAdmin } {
  const held = new Map<string, Held>();
  let lastId = 0;
  const find = ({ name, id }: KeyspaceRef): Held => {
    const one = held.get(name);
    assert.ok(one?.info.id === id);
    return one;
  };
  const change = (one: Held, init: KeyspaceInfoInit) => (one.info = infoOf({ ...one.info, ...init }));
  const keyspaces: KeyspaceAdmin = {
    async create(name, { forLoading = false, ...rest } = {}) {
      assert.ok(!held.has(name));
      const state = forLoading ? KeyspaceState.KEYSPACE_LOADING : KeyspaceState.KEYSPACE_SERVING;
      const info = infoOf({ ...rest, name, state, id: ++lastId, revision: 1, leaderStoreId: 4 });
      held.set(name, { info, keys: [], leases: [] });
      return info;
    },
    describe: async (name) => held.get(name)?.info,
    describeWithAuth: unsupported,
    names: async () => [...held.keys()].sort(),
    configure: async (keyspace, settings) => change(find(keyspace), { settings }),
    delete: async (keyspace) => void held.delete(find(keyspace).info.name),
    async load(keyspace, { leases = [], keys = [] }) {
      const one = find(keyspace);
      assert.ok(leases.length + keys.length < 1_024 && Buffer.concat([...leases, ...keys]).length < 2 << 20);
      one.leases.push(...leases.map((bytes) => LeaseGrantRequest.decode(bytes)));
      for (const key of keys.map((bytes) => KeyValue.decode(bytes))) {
        assert.ok(key.lease === 0n || one.leases.some(({ id }) => id === key.lease));
        one.keys.push(key);
      }
      return change(one, { keys: one.keys.length, leases: one.leases.length });
    },
    replay: unsupported,
    compare: unsupported,
    setCutover: unsupported,
    loadAuth: async (keyspace, { isEnabled }) => change(find(keyspace), { isAuthEnabled: isEnabled }),
    setPasswordHash: async (keyspace) => find(keyspace).info,
    open: async (keyspace, revision) => change(find(keyspace), { state: KeyspaceState.KEYSPACE_SERVING, revision }),
  };
  return { held, keyspaces };
}
