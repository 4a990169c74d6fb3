// Prints the price list whenever it changes. RHEA_CLUSTER_FILE names the cluster.json of a mounted Secret or of a local
// cluster.
import { readFileSync } from "node:fs";
import { dirname, resolve } from "node:path";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "@rhea/client";

const prefix = "billing/config/";
const file = process.env.RHEA_CLUSTER_FILE ?? ".rhea/cluster.json";
process.once("SIGTERM", () => process.exit());

let shown = "";
function show(cache) {
  // A cache never shows half a transaction, so the currency and the prices are always of the same commit.
  const [currency, basic, premium] = ["currency", "prices/basic", "prices/premium"].map((key) =>
    cache.get(prefix + key),
  );
  const line = currency === undefined ? "no prices yet" : `basic ${basic} ${currency}, premium ${premium} ${currency}`;
  if (line !== shown) console.log(line);
  shown = line;
}

async function follow() {
  const { pd, clusterId, tls } = JSON.parse(readFileSync(file, "utf8"));
  for (const name in tls) tls[name] = resolve(dirname(file), tls[name]);
  const kv = await connect({ pd, clusterId, tls });
  try {
    let onError;
    const failure = new Promise((resolve) => (onError = resolve));
    const cache = await kv.cache({ prefix, onChange: () => show(cache), onStale: onError, onError });
    show(cache);
    throw await failure;
  } finally {
    await kv.close();
  }
}

// Each attempt reads the files again, because a restored cluster has a new ID and new certificates.
for (;;) {
  await follow().catch((error) => console.error(`the prices may be stale: ${error.message}`));
  shown = "";
  await sleep(5_000);
}
