// Prints the price list whenever it changes. RHEA_CLUSTER_FILE names the cluster.json of a mounted Secret or of a local cluster.
import { readFileSync } from "node:fs";
import { dirname, resolve } from "node:path";
import process from "node:process";
import { connect } from "@rhea/client/env-node";

const prefix = "billing/config/";
const file = process.env.RHEA_CLUSTER_FILE ?? ".rhea/cluster.json";
const { pd, clusterId, tls } = JSON.parse(readFileSync(file, "utf8"));
for (const name in tls) tls[name] = resolve(dirname(file), tls[name]);
const kv = await connect({ pd, clusterId, tls });
process.once("SIGTERM", () => process.exit());

let shown = "";
async function reload() {
  // One transaction, so the currency and the prices are always of the same commit.
  const { values } = await kv
    .atomic()
    .get(`${prefix}currency`)
    .get(`${prefix}prices/basic`)
    .get(`${prefix}prices/premium`)
    .commit();
  const [currency, basic, premium] = values;
  const line = currency === undefined ? "no prices yet" : `basic ${basic} ${currency}, premium ${premium} ${currency}`;
  if (line !== shown) console.log(line);
  shown = line;
}

const watch = await kv.watch({ prefix });
await reload();
for await (const _change of watch) await reload();
