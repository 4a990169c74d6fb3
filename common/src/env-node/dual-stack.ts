/** The `dualStack` setting of stores and PD members. */
import { once } from "node:events";
import { createServer } from "node:net";

const LISTEN_KEYS = ["address", "raftAddress", "statusAddress", "etcd.address"];

/**
 * If `dualStack` is set and the kernel has IPv6, turns listen addresses on 0.0.0.0 into [::], on which Node accepts
 * both families.
 */
export async function withDualStack<C extends Readonly<Record<string, unknown>>>(
  config: C,
  hasIpv6 = canListenOnIpv6,
): Promise<C> {
  if (config["dualStack"] !== true || !(await hasIpv6())) return config;
  const changed = LISTEN_KEYS.flatMap((key) => {
    const address = config[key];
    return typeof address === "string" ? [[key, address.replace(/^0\.0\.0\.0:/, "[::]:")] as const] : [];
  });
  return { ...config, ...Object.fromEntries(changed) };
}

/** Given no host, Node listens on :: if it can, and otherwise on 0.0.0.0. */
async function canListenOnIpv6(): Promise<boolean> {
  const server = createServer().listen({ port: 0, exclusive: true });
  await once(server, "listening");
  const bound = server.address();
  server.close();
  return typeof bound === "object" && bound?.family === "IPv6";
}
