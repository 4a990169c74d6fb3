/**
 * The register, lock and etcd clients of the other simulations, spread over both sites. Through any number of
 * switchovers, their histories must be those of a single cluster.
 */
import { NOT_PRIMARY } from "@rhea/proto";
import { checkKeyspace } from "../keyspaces/checker.js";
import { EtcdClients } from "../keyspaces/etcd-clients.js";
import { KeyspaceHistory } from "../keyspaces/history.js";
import type { KeyspaceCluster } from "../keyspaces/keyspace-cluster.js";
import { Watcher } from "../keyspaces/watchers.js";
import { Contenders } from "../locks/contenders.js";
import { Clients } from "../world/clients.js";
import { processEnvironment } from "../world/process-environment.js";
import { fail } from "./site-clients.js";
import { KEYSPACE, acrossSites, type Sites } from "./sites.js";

/** Returns the function that ends and checks them. Call it when the first of `sites` is the primary. */
export function startHistoryClients(sites: Sites): () => Promise<void> {
  const [primary] = sites;
  const { until, admin, pd } = primary;
  const history = new KeyspaceHistory(KEYSPACE);
  const both: KeyspaceCluster = {
    ...primary,
    histories: [history],
    get ports() {
      return this.phase === "healed" ? primary.ports : sites.flatMap(({ ports }) => ports);
    },
    scheduler: processEnvironment(primary, "etcd").scheduler,
    // The fence unloads the keyspace, or PD's gate closes. Until it has a fence, a store takes that for a restore.
    expectedWatchErrors: new RegExp(`${NOT_PRIMARY}|is being restored|the replica that served this call has gone`),
    phase: "chaos",
  };
  const etcd = new EtcdClients(both, history, { callers: 1, largeValueBytes: 0 });
  const watchers = [true, false].map((isRecorder) => new Watcher(both, history, isRecorder));
  const registers = new Clients({
    ...acrossSites(sites, "register"),
    clientCount: 2,
    pauseMs: 200,
    timeoutMs: 1_000,
    wanted: 300,
  });
  const contenders = new Contenders(acrossSites(sites, "lock"), pd, 2);
  registers.start();
  contenders.start();

  return async () => {
    const grants = contenders.completed;
    both.phase = "healed";
    registers.stop();
    await until("no lock was granted", () => (contenders.completed > grants ? "" : "all wait"));
    for (const { time } of contenders.all) time.kill();
    await until("calls did not end", () => (registers.running + etcd.running > 0 ? "some go on" : ""));
    await until("leases did not end", async () =>
      (await admin.keyspaces.describe(KEYSPACE))?.leases === 0 ? "" : "some remain",
    );
    await until("the last reads did not end", async () => (await etcd.readAll()) || registers.readAll());
    await until("watchers did not catch up", () => watchers.map(({ missing }) => missing).find(Boolean) ?? "");
    for (const watcher of watchers) watcher.close();
    if (primary.violations.length === 0) fail(primary, registers.check() ?? checkKeyspace(history));
  };
}
