// A key-value store over HTTP: GET, PUT and DELETE of /KEY, stored as app/KEY. It reads where the cluster is, and with
// what it may connect, from the Secret of the user app, which is mounted at RHEA_CLIENT_DIR. Certificates are read
// again when the operator renews them.
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import process from "node:process";
import { connect } from "@rhea/client";

const directory = process.env.RHEA_CLIENT_DIR ?? "/etc/rhea/client";
const read = (name) => readFileSync(join(directory, name), "utf8").trim();

const file = (name) => join(directory, name);
const tls = { caFile: file("ca.crt"), certFile: file("tls.crt"), keyFile: file("tls.key") };
const kv = await connect({
  pd: read("addresses").split(","),
  stores: JSON.parse(read("cluster.json")).stores, // for a start while PD is down
  clusterId: Number(read("clusterId")),
  tls,
});

async function answer(request) {
  const path = decodeURIComponent(new URL(request.url, "http://app").pathname);
  if (path === "/") return [200, "GET, PUT or DELETE /KEY\n"];
  const key = `app${path}`;
  switch (request.method) {
    case "GET": {
      const value = await kv.get(key);
      return value === undefined ? [404, `${key}: no value\n`] : [200, value];
    }
    case "PUT":
      await kv.put(key, Buffer.concat(await request.toArray()));
      return [204, ""];
    case "DELETE":
      await kv.delete(key);
      return [204, ""];
    default:
      return [405, "GET, PUT or DELETE\n"];
  }
}

const server = createServer((request, response) => {
  answer(request)
    .catch((error) => [503, `${error.code ?? "INTERNAL"}: ${error.message}\n`])
    .then(([status, body]) => response.writeHead(status).end(body));
});
// It has no login, so only this pod and `kubectl port-forward` may reach it.
server.listen(8080, "127.0.0.1", () => console.log("app: serves on port 8080"));

process.once("SIGTERM", () => {
  server.close(() => void kv.close());
  server.closeIdleConnections();
});
