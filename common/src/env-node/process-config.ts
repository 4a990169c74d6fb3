/**
 * The configuration of a store, PD or gateway process, from its arguments, its environment and the file that `--config`
 * names.
 */
import { isIPv6 } from "node:net";
import { basename } from "node:path";
import { describeFlags } from "../config-flags.js";
import { loadConfig, type ConfigOf, type ConfigSchema } from "../config.js";
import { RheaError } from "../errors.js";
import { withDualStack } from "./dual-stack.js";
import type { MainContext } from "./run-main.js";
import { expandHome, readUserFile } from "./user-files.js";

/** gRPC reads `::1:7400` in these settings as a host without a port. */
const GRPC_ADDRESS_KEYS = ["address", "raftAddress", "advertiseAddress", "advertiseRaftAddress", "pd", "join"];

/** With `--help` it prints the flags and resolves with undefined. Throws INVALID_CONFIG. */
export async function readProcessConfig<S extends ConfigSchema>(
  schema: S,
  { argv, env }: MainContext,
): Promise<ConfigOf<S> | undefined> {
  if (argv.includes("--help")) {
    await new Promise((resolve) =>
      process.stdout.write(describeFlags(basename(process.argv[1] ?? "", ".js"), schema), resolve),
    );
    return undefined;
  }
  return resolveAddresses(loadConfig(schema, { argv, env, readFile: readUserFile, expandPath: expandHome }));
}

function resolveAddresses<C extends Readonly<Record<string, unknown>>>(config: C): Promise<C> {
  for (const key of GRPC_ADDRESS_KEYS) {
    const values: readonly unknown[] = [config[key]].flat();
    for (const value of values) {
      if (typeof value === "string" && (isIPv6(value) || isIPv6(value.replace(/:\d+$/, ""))))
        throw new RheaError("INVALID_CONFIG", `${key} is ${value}: write an IPv6 address as [ADDRESS]:PORT`);
    }
  }
  return withDualStack(config);
}
