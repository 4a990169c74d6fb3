// The settings of the servers, as a reference page.
import { MEMBER_CONFIG } from "@rhea/common";
import { GATEWAY_CONFIG } from "@rhea/gateway";
import { CLUSTER_SETTINGS } from "@rhea/proto";
import { PD_CONFIG } from "../../pd/src/env-node/config-schema.ts";
import { STORE_CONFIG } from "../../store/src/process/config.ts";
import { code, page, prose, range, table } from "./markdown.mjs";

/** @import { ConfigKey, ConfigSchema } from "@rhea/common" */

const TYPE_NAMES = { integer: "integer", string: "string", boolean: "boolean", strings: "list", map: "map" };

/** The cells Values, Default and Description. */
function cellsOf(/** @type {ConfigKey} */ key) {
  const choices = key.only === undefined ? key.values : [key.only];
  const values = choices?.map(code).join(", ") ?? (range(key.min ?? (key.max && 0), key.max) || TYPE_NAMES[key.type]);
  const preset = key.type === "map" ? Object.entries(key.default ?? {}).map((pair) => pair.join("=")) : key.default;
  const mebibytes = Number(preset) / 2 ** 20;
  const size = Number.isInteger(mebibytes) && mebibytes > 0 ? ` (${mebibytes} MiB)` : "";
  return [values, key.required ? "required" : code(preset) + size, prose(key.doc)];
}

function settingsTable(/** @type {ConfigSchema} */ schema, /** @type {readonly string[]} */ omitted = []) {
  const rows = Object.entries(schema)
    .filter(([name]) => !omitted.includes(name))
    .map(([name, key]) => [code(name), ...cellsOf(key)]);
  return table(["Setting", "Values", "Default", "Description"], rows);
}

export function settingsPage() {
  const shared = Object.keys(MEMBER_CONFIG);
  const cluster = Object.entries(CLUSTER_SETTINGS);
  return page("Settings", "the configuration schemas of store, pd and gateway", [
    "These are the settings of `rhea-store`, `rhea-pd` and `rhea-gateway`. Under the operator or `rhea`, edit the [RheaCluster](crds.md#rheacluster) instead.",
    "A setting such as `raft.tickMs` has three forms. The first one that is present wins:",
    "1. A flag: `--raft.tick-ms 100`\n2. An environment variable: `RHEA_RAFT_TICK_MS=100`\n" +
      "3. A key in the YAML file named by `--config`: `raft: { tickMs: 100 }`",
    "In flags and variables, write a list as `a,b` and a map as `zone=a,rack=b`. Unknown flags and keys are refused.",
    "A setting in bytes also accepts a size such as `1.5Gi`, and one in milliseconds a duration such as `1h30m`. Paths may begin with `~/`.",
    "## Stores and PD",
    settingsTable(MEMBER_CONFIG),
    "## rhea-store",
    settingsTable(STORE_CONFIG, shared),
    "## rhea-pd",
    settingsTable(PD_CONFIG, [...shared, ...cluster.map(([, { key }]) => key)]),
    "## rhea-gateway",
    settingsTable(GATEWAY_CONFIG),
    "## Cluster settings",
    "`rhea-pd` starts with these settings, and `rheactl cluster --set NAME=VALUE` changes them while it runs. " +
      "The operator overwrites those that it derives from the RheaCluster.",
    table(
      ["Name", "Setting of rhea-pd", "Values", "Default", "Description"],
      cluster.map(([name, row]) => [code(name), code(row.key), ...cellsOf(row)]),
    ),
  ]);
}
