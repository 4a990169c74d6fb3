/**
 * The configuration of a store, PD or gateway process, from its arguments, its environment and the file that `--config`
 * names.
 */
import { isIPv6 } from "node:net";
import { describeFlags, loadConfig, type ConfigOf, type ConfigSchema } from "../config.js";
import { RheaError } from "../errors.js";
import { withDualStack } from "./dual-stack.js";
import type { MainContext } from "./run-main.js";
import { expandHome, readUserFile } from "./user-files.js";

/** gRPC reads `::1:7400` in these settings as a host without a port. */
const GRPC_ADDRESS_KEYS = ["address", "raftAddress", "advertiseAddress", "advertiseRaftAddress", "pd", "join"];

/** With `--help` it prints the flags and resolves with undefined. Throws INVALID_CONFIG. */
export async function readProcessConfig<S extends ConfigSchema>(
  schema: S,
  { argv: given, env }: MainContext,
): Promise<ConfigOf<S> | undefined> {
  if (given.includes("--help")) {
    await new Promise((resolve) => process.stdout.write(describeFlags(schema), resolve));
    return undefined;
  }
  const argv = [...given];
  const at = argv.findIndex((argument) => argument === "--config" || argument.startsWith("--config="));
  if (at === -1) return resolveAddresses(loadConfig(schema, { argv, env, expandPath: expandHome }));
  const [flag = "", name = flag.slice("--config=".length)] = argv.splice(at, argv[at] === "--config" ? 2 : 1);
  if (name === "") throw new RheaError("INVALID_CONFIG", "--config needs a file name");
  return resolveAddresses(
    loadConfig(schema, { file: { name, text: readUserFile(name) }, argv, env, expandPath: expandHome }),
  );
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
