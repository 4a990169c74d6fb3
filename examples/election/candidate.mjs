// One of several copies of a service, of which one at a time does the work: `node candidate.mjs NAME [PD] [LEASE_MS]`.
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "@rhea/client";

const [name = `pid-${process.pid}`, pd = "127.0.0.1:7400", leaseMs = "5000"] = process.argv.slice(2);
const kv = await connect({ pd: pd.split(",") });
const election = kv.elect("example/leader", { leaseMs: Number(leaseMs) });

const stop = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => stop.abort());

/** Writes unless a later leader has written: a process can be paused between any check of its lease and its write. */
async function writeFenced(token, signal) {
  const before = await kv.get("example/report", { signal });
  if (before !== undefined && JSON.parse(before).token > token) return;
  await kv.compareAndPut("example/report", before, JSON.stringify({ token, name, at: new Date() }), { signal });
}

async function work({ fencingToken, signal: term }) {
  const signal = AbortSignal.any([term, stop.signal]);
  try {
    for (;;) {
      await writeFenced(fencingToken, signal);
      await sleep(1000, undefined, { signal });
    }
  } catch (error) {
    console.log(`${name} stops working: ${signal.aborted ? signal.reason.message : error.message}`);
  }
}

try {
  while (!stop.signal.aborted) {
    console.log(`${name} is a candidate; the leader is ${(await election.leader())?.context ?? "nobody"}`);
    const leadership = await election.campaign(name, { signal: stop.signal });
    console.log(`${name} leads with token ${leadership.fencingToken}`);
    await work(leadership);
    await leadership.resign();
  }
} catch (error) {
  if (!stop.signal.aborted) throw error;
} finally {
  await kv.close();
}
