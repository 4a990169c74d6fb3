/** Single stores and PD members, started by hand. Tests only. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { basename } from "node:path";
import { connect } from "@rhea/client/env-node";
import { launch, PROGRAMS, type Running } from "./process.js";

const ANY_PORT = "127.0.0.1:0";

/** A process that serves, as it has described itself. */
export interface Member {
  readonly process: Running;
  readonly name: string;
  /** A store's own id; for a PD member, the cluster's. */
  readonly id: number;
  readonly address: string;
  readonly status: string;
}

/**
 * Starts a member that is named after its directory. Its ports are any free ones unless given. An empty PD begins a
 * cluster, unless its flags say otherwise.
 */
export function launchMember(
  role: "pd" | "store",
  dataDir: string,
  flags: readonly string[],
  address = ANY_PORT,
  status = ANY_PORT,
): Running {
  const place = ["--name", basename(dataDir), "--data-dir", dataDir, "--address", address, "--status-address", status];
  const isFounder = role === "pd" && !flags.includes("--initial-state") && !flags.includes("--join");
  return launch(PROGRAMS[role], [...place, ...(isFounder ? ["--initial-state", "new"] : []), ...flags]);
}

/** Resolves when the process says that it serves. Rejects as {@link Running.says} does. */
export async function ready(process: Running, timeoutMs?: number): Promise<Member> {
  const line = /(\S+) ready: (?:cluster|store) (\d+), address (\S+), status (\S+)/;
  const [, name = "", id, address = "", status = ""] = await process.says(line, timeoutMs);
  return { process, name, id: Number(id), address, status };
}

/** Signals all members at one moment, and resolves with their exit codes. */
export function stopAll(members: readonly Pick<Member, "process">[], signal: NodeJS.Signals) {
  return Promise.all(members.map(async ({ process }) => (await process.stop(signal)).code));
}

/** Starts store 2 without PD, as the only replica (peer 4) of region 3, and connects to it. Writes `fakePd`. */
export async function startLoneStore(dataDir: string, fakePd: string, ...flags: readonly string[]) {
  const regions = [{ regionId: 3, startKey: "", endKey: "", voters: [{ storeId: 2, peerId: 4 }] }];
  const stores = [{ storeId: 2, name: basename(dataDir), address: "127.0.0.1:1" }];
  writeFileSync(fakePd, JSON.stringify({ clusterId: 1, initialState: "new", stores, regions }));
  const { process, id, address, status } = await ready(launchMember("store", dataDir, ["--fake-pd", fakePd, ...flags]));
  assert.equal(id, 2);
  return { store: process, address, status, kv: await connect({ stores: [address] }) };
}
