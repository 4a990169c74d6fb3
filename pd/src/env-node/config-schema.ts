/** The settings of `rhea-pd`. */
import { AUDIT_CONFIG, MEMBER_CONFIG, type ConfigSchema } from "@rhea/common";
import { labelNames } from "@rhea/proto";
import { DEFAULT_SETTINGS, SETTING_KEYS } from "../cluster/index.js";

/**
 * Every key of `rhea-pd`, for `loadConfig`. The operator passes keys to whichever version a cluster runs, and an
 * unknown flag stops the process, so keys must keep their names.
 */
export const PD_CONFIG = {
  clusterId: {
    type: "integer",
    min: 1,
    doc: "id of the cluster; default: from dataDir, else from the members joined, else random",
  },
  copyOf: {
    type: "strings",
    default: [],
    doc: "if dataDir is a copy of one of these clusters, adopt it into clusterId",
  },
  name: { type: "string", required: true, format: "name", doc: "name of this PD member" },
  address: {
    type: "string",
    default: "127.0.0.1:7400",
    format: "address",
    doc: "host:port to listen on; port 0 picks a free one",
  },
  statusAddress: {
    type: "string",
    default: "127.0.0.1:7401",
    format: "address",
    doc: "host:port of the status pages (HTTP)",
  },
  dataDir: { type: "string", isPath: true, required: true, doc: "data directory" },
  engine: { type: "string", default: "leveldb", values: ["leveldb", "memory"], doc: "the key-value engine" },
  join: {
    type: "strings",
    default: [],
    format: "address",
    doc: "host:port of PD's members: with an empty dataDir, join them; afterwards, extra addresses to find them at",
  },
  initialState: {
    type: "string",
    values: ["new", "existing", "lost"],
    doc:
      'what an empty dataDir means: "new" a first start, which a supervisor must not repeat, "existing" a lost disk, "lost" that all members\' disks are lost: rheactl pd rebuild follows; ' +
      "default: PD waits for rheactl init",
  },
  awaitRestore: {
    type: "boolean",
    default: false,
    doc: "a new cluster refuses clients until rheactl restore has finished; no effect on an existing cluster",
  },
  logLevel: {
    type: "string",
    default: "info",
    values: ["error", "warn", "info", "debug"],
    doc: "minimum log level",
  },
  plugins: {
    type: "strings",
    isPath: true,
    default: [],
    doc: "modules with handlers, checkers and schedulers of your own, or folders of them",
  },
  ...AUDIT_CONFIG,
  ...MEMBER_CONFIG,
  ...SETTING_KEYS,
  // The configuration file takes a list, whereas the cluster setting is a comma-separated string.
  "schedule.locationLabels": {
    type: "strings",
    default: labelNames(DEFAULT_SETTINGS.locationLabels),
    doc: "labels of failure domains, widest first",
  },
} as const satisfies ConfigSchema;
