/**
 * Runs `rheactl`'s commands against a cluster in Kubernetes, through a tunnel and with the certificate of its
 * administrator or of a RheaUser.
 */
import { RheaError } from "@rhea/common";
import type { Admin, RheaClient } from "@rhea/client";
import type { CliEnvironment, Target } from "../environment.js";
import { runCli } from "../program.js";
import { administratorRoute } from "./admin-route.js";
import type { PluginContext } from "./context.js";
import { dashboardOptions } from "./dashboard.js";
import { userRoute } from "./user-route.js";

/** A cluster that commands can be run against. */
export interface ClusterConnection {
  /** Runs one command line of `rheactl`; connections are kept for the next one. Returns its exit code. */
  run(args: readonly string[]): Promise<number>;
  /** Both are closed with the connection. */
  client(): Promise<RheaClient>;
  admin(): Promise<Admin>;
  close(): Promise<void>;
}

/**
 * Reads the cluster's addresses and client certificate and opens a tunnel; nothing is connected before a command needs
 * it.
 */
export async function connectCluster(
  context: PluginContext,
  name: string,
  { expectsStoresDown = false } = {},
): Promise<ClusterConnection> {
  const { kube, cli, user } = context;
  const route = await (user === undefined
    ? administratorRoute(context, name, expectsStoresDown)
    : userRoute(context, name, user));
  const { noPd } = route;
  const target: Target = { name, ...route.target, timeoutMs: context.timeoutMs };
  // A client's timeout is fixed, so a command with its own --timeout needs its own connections.
  const byTimeout = new Map<number, ReturnType<typeof sharedConnections>>();
  const sharedFor = (wanted: Target) => {
    return byTimeout.getOrInsertComputed(wanted.timeoutMs, () => sharedConnections(cli, wanted));
  };
  const tunnelled: CliEnvironment = {
    ...cli,
    target,
    defaults: { timeout: `${context.timeoutMs}ms`, output: context.output },
    dial: target.dial,
    dashboard: dashboardOptions(kube, name, context.user),
    connect: (wanted) => sharedFor(wanted).client(),
    connectAnother: (wanted) => cli.connect(wanted),
    connectAdmin: (wanted) =>
      noPd === undefined ? sharedFor(wanted).admin() : Promise.reject(new RheaError("UNAVAILABLE", noPd)),
  };
  return {
    run: (args) => runCli(args, tunnelled),
    client: () => tunnelled.connect(target),
    admin: () => tunnelled.connectAdmin(target),
    async close() {
      for (const shared of byTimeout.values()) await shared.close();
      route.close();
    },
  };
}

/** Shares one client and one admin client among commands. A command's `close()` on them does nothing. */
function sharedConnections(cli: CliEnvironment, target: Target) {
  let client: Promise<RheaClient> | undefined;
  let admin: Promise<Admin> | undefined;
  const withClose = <T extends object>(owned: T, close: () => unknown): T =>
    new Proxy(owned, { get: (of, key) => (key === "close" ? close : bound(of, key)) });
  return {
    async client(): Promise<RheaClient> {
      client ??= cli.connect(target);
      client.catch(() => (client = undefined)); // the next command reconnects
      return withClose(await client, () => Promise.resolve());
    },
    async admin(): Promise<Admin> {
      admin ??= cli.connectAdmin(target);
      admin.catch(() => (admin = undefined));
      return withClose(await admin, () => undefined);
    },
    async close(): Promise<void> {
      await (await client?.catch(() => undefined))?.close();
      (await admin?.catch(() => undefined))?.close();
    },
  };
}

function bound(of: object, key: string | symbol): unknown {
  const value: unknown = Reflect.get(of, key, of);
  return typeof value === "function" ? (value.bind(of) as unknown) : value;
}
