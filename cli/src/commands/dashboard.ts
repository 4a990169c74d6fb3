/** `rheactl dashboard`, which `kubectl rhea dashboard` also runs. */
import { once } from "node:events";
import { startDashboard } from "@rhea/dashboard";
import { dataOwners } from "@rhea/resources/data";
import type { Target } from "../environment.js";
import { renderRecord, write } from "../output.js";
import { interruptible, type CommandContext } from "./context.js";

/** Flags that select this cluster and identity from any directory. */
function connectionFlags({ pd, clusterId, tls, gateway }: Target): string[] {
  if (gateway !== undefined) {
    const { url, user, caFile, certFile, keyFile, refresh } = gateway;
    // The saved login is found by its URL, and then renews itself.
    const tokenFile = refresh === undefined ? gateway.tokenFile : undefined;
    const files = { "token-file": tokenFile, "ca-file": caFile, "cert-file": certFile, "key-file": keyFile };
    return Object.entries({ "gateway-url": url, user, ...files }).flatMap(([flag, value]) =>
      value === undefined ? [] : [`--${flag}`, value],
    );
  }
  return [
    "--pd",
    pd.join(","),
    ...(clusterId === undefined ? [] : ["--cluster-id", String(clusterId)]),
    ...(tls === undefined ? [] : ["--ca-file", tls.caFile, "--cert-file", tls.certFile, "--key-file", tls.keyFile]),
  ];
}

/** Prints the URL and serves until Ctrl-C. It also starts while the cluster is down. */
export async function dashboard(context: CommandContext, options: { readonly listen: string }): Promise<void> {
  const { cli, output } = context;
  const target = await context.target();
  // This sends nothing, but rejects malformed addresses and unreadable certificates.
  if (target.pd.length > 0 || target.gateway !== undefined) (await cli.connectAdmin(target)).close();
  await interruptible(cli, async ({ signal }) => {
    const stopped = once(signal, "abort");
    const server = await startDashboard({
      listen: options.listen,
      connectAdmin: () => cli.connectAdmin(target),
      connectClient: () => cli.connect(target),
      commandLine: (args) => ["rheactl", ...connectionFlags(target), ...args],
      hasTls: target.tls !== undefined || target.gateway?.url.startsWith("https:") === true,
      dataOwners,
      dial: target.dial,
      ...cli.dashboard,
    });
    try {
      await write(cli.stdout, `${output === "table" ? server.url : renderRecord(output, { url: server.url })}\n`);
      await stopped;
    } finally {
      await server.close();
    }
  });
}
