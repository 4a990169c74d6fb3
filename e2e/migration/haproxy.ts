/** The real HAProxy on loopback, with the configuration and the switch script of the migration guide. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { freeAddresses } from "../harness/hand-cluster.js";
import { until } from "../harness/process.js";

export const GUIDE = readFileSync(new URL("../../docs/guides/migrate-from-etcd.md", import.meta.url), "utf8");

export interface Haproxy {
  readonly address: string;
  /** The path of the guide's script. */
  readonly script: string;
  /** Edits the configuration file and reloads it. */
  reload(edit?: (config: string) => string): Promise<void>;
  close(): Promise<void>;
}

/** `servers` has three addresses for each side. */
export async function startHaproxy(
  folder: string,
  servers: Record<"etcd" | "rhea", readonly string[]>,
): Promise<Haproxy> {
  const blockWith = (text: string): string => {
    const block = GUIDE.split(/```\w*\n/).find((part, at) => at % 2 === 1 && part.includes(text));
    return block?.replaceAll("/run/haproxy", folder) ?? assert.fail(`the guide has no code with ${text}`);
  };
  const [address = ""] = await freeAddresses(1);
  const [config, script] = [join(folder, "haproxy.cfg"), join(folder, "switch-clients.sh")];
  const text = blockWith("listen etcd")
    .replace(/bind .*/, `bind ${address}`)
    .replace(/(etcd|rhea)-(\d):\d+/g, (_, side: "etcd" | "rhea", at: string) => servers[side][Number(at)] ?? "");
  writeFileSync(config, text);
  writeFileSync(script, blockWith("socat"), { mode: 0o755 });
  // In master-worker mode, as under systemd.
  const child = spawn("haproxy", ["-W", "-db", "-n", "200", "-f", config], { stdio: ["ignore", "ignore", "pipe"] });
  const closed = once(child, "close");
  let said = "";
  child.stderr.on("data", (chunk: Buffer) => (said += chunk.toString()));
  const untilLoaded = () =>
    until("HAProxy has loaded its configuration", async () => {
      assert.equal(child.exitCode, null, said);
      return said.includes("Loading success");
    });
  await untilLoaded();
  return {
    address,
    script,
    async reload(edit = (same) => same) {
      writeFileSync(config, edit(readFileSync(config, "utf8")));
      said = "";
      child.kill("SIGUSR2");
      await untilLoaded();
      await until("HAProxy's old process has exited", async () => /Former worker.*exited/.test(said), 60_000);
    },
    async close() {
      child.kill();
      await closed;
    },
  };
}
