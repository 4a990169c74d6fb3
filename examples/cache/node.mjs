// A price service with an embedded node and a cache: `node node.mjs PORT HTTP_PORT [NODES]`.
// With `init` in place of HTTP_PORT, it only prepares the node's folder for a new cluster.
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { embed, initNode } from "@rhea/embedded";

const [port, httpPort, nodes = "127.0.0.1:8181,127.0.0.1:8182,127.0.0.1:8183"] = process.argv.slice(2);

/** Holds promises, so that a slow read cannot overwrite the result of a later one. */
const cache = new Map();

function load(kv, key) {
  const price = kv.get(key);
  // Without a replica, this node gets no invocations that would refresh the entry.
  if (kv.hasReplica(key)) cache.set(key, price);
  price.catch(() => cache.delete(key));
  return price;
}

const options = {
  storeEngineOptions: { rocksDBOptions: { dbPath: "rhea_db" }, serverAddress: { port: Number(port) } },
  initialServerList: nodes,
};
if (httpPort === "init") {
  await initNode(options);
  process.exit();
}

const kv = await embed({
  ...options,
  handlers: {
    async refresh({ key }, client) {
      console.log(`refreshed ${key}: ${await load(client, String(key))}`);
    },
  },
  onInvocationsMissed: () => cache.clear(),
  onFatal: () => process.exit(1),
});

async function respond(request) {
  if (request.url === "/metrics") return [200, await kv.metrics()];
  if (request.url === "/readyz") return [kv.health().isReady ? 200 : 503, JSON.stringify(kv.health())];
  const key = /^\/(prices\/\w+)$/.exec(request.url)?.[1];
  if (key === undefined) return [404];
  if (request.method === "PUT") {
    // These are two writes, so a caller that gets no 204 must repeat its request.
    await kv.put(key, await text(request));
    await kv.invoke({ name: "refresh", key });
    return [204];
  }
  const price = await (cache.get(key) ?? load(kv, key));
  if (price === undefined) cache.delete(key);
  return price === undefined ? [404] : [200, price];
}

const server = createServer(async (request, response) => {
  const [status, body] = await respond(request).catch((error) => [503, error.message]);
  response.writeHead(status, { "content-type": "text/plain; charset=utf-8" }).end(body);
});
server.listen(Number(httpPort), "127.0.0.1", () => console.log(`serves on port ${server.address().port}`));

for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => server.close(() => void kv.close()));
