/** Runs examples/nginx/rhea.conf with the real nginx, on loopback. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { freePort } from "@rhea/testkit";
import { until } from "./process.js";

const EXAMPLE = new URL("../../examples/nginx/rhea.conf", import.meta.url);
const TEMP_PATHS = ["client_body", "proxy", "fastcgi", "scgi", "uwsgi"].map((name) => `${name}_temp_path ${name};`);

export interface Nginx {
  readonly url: string;
  close(): Promise<void>;
}

/** With `https`, the folder must have the certificates that the example names. */
export async function startNginx(
  folder: string,
  gateways: readonly [string, string],
  scheme: "http" | "https" = "http",
): Promise<Nginx> {
  const address = `127.0.0.1:${await freePort()}`;
  const example = readFileSync(EXAMPLE, "utf8");
  const site = (scheme === "http" ? example : example.replace(/ listen .*/, "").replace(/#(?=\w)/g, ""))
    .replace(/(?<=listen )[\d.:]+/g, address)
    .replace("127.0.0.1:7480", gateways[0])
    .replace("127.0.0.1:7490", gateways[1])
    .replaceAll("/etc/rhea", folder);
  const main = "daemon off; master_process off; pid nginx.pid; error_log stderr; events {}";
  writeFileSync(join(folder, "nginx.conf"), `${main} http { access_log off; ${TEMP_PATHS.join(" ")}\n${site}}`);
  const child = spawn("nginx", ["-p", folder, "-c", "nginx.conf"], { stdio: ["ignore", "ignore", "pipe"] });
  const ended = once(child, "close");
  let log = "";
  child.stderr.on("data", (chunk) => (log += String(chunk)));
  await until("nginx listens", async () => {
    assert.equal(child.exitCode, null, log);
    return existsSync(join(folder, "nginx.pid"));
  });
  return {
    url: `${scheme}://${address}`,
    async close() {
      child.kill("SIGKILL");
      await ended;
    },
  };
}
