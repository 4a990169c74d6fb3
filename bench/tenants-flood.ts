/**
 * The native flood of `npm run bench -- tenants mixed`. Answers each line of input with its totals, and ends with the
 * input.
 */
import { createInterface } from "node:readline";
import { createValues } from "@rhea/cli/load";
import { connect } from "@rhea/client/env-node";
import { say } from "./report.js";
import type { MixedCluster } from "./tenants/mixed-cluster.js";

const OUTSTANDING = 256;
const KEYS = 10_000;

const client = await connect(JSON.parse(process.argv[2] ?? "") as MixedCluster["flood"]["native"]);
const nextValue = createValues(512);
const totals = { puts: 0, failures: 0 };

async function write(): Promise<never> {
  for (;;) {
    await client.put(`flood/${Math.floor(Math.random() * KEYS)}`, nextValue()).then(
      () => totals.puts++,
      () => totals.failures++,
    );
  }
}

for (let i = 0; i < OUTSTANDING; i++) void write();
createInterface(process.stdin)
  .on("line", () => say(JSON.stringify(totals)))
  .on("close", () => process.exit());
