import assert from "node:assert/strict";
import { CallCounters } from "./call-counters.js";

describe("counters of etcd calls", () => {
  it("use fixed labels, and ignore watches and probes", () => {
    const counters = new CallCounters();
    counters.count("/etcdserverpb.KV/Put", 0, 2);
    counters.count("/etcdserverpb.KV/Put", 14, 3);
    counters.count("/etcdserverpb.Any/Thing", 99, 7);
    counters.count("/etcdserverpb.Watch/Watch", 1, 1_000);
    counters.count("/rhea.Probe/Member", 14, 1_000);
    const sums = counters.operations.flatMap(({ operation, times: { sumMs } }) =>
      sumMs > 0 ? `${operation} ${sumMs}` : [],
    );
    assert.deepEqual(sums, ["etcd_put 5", "etcd_other 7"]);
    assert.deepEqual(Object.fromEntries([...counters.errors].filter(([, count]) => count > 0)), {
      ETCD_UNKNOWN: 1,
      ETCD_UNAVAILABLE: 1,
    });
  });
});
