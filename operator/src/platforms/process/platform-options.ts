/** The options of the local-process platform, and the paths of the programs that it runs. */
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { Layout } from "./layout.js";
import type { LocalTls } from "./local-tls.js";
import type { OperatorState } from "./state-file.js";

export interface Programs {
  readonly store: string;
  readonly pd: string;
  /** Runs backups and restores. Default: that of this build. */
  readonly rheactl?: string;
  /** Serves the HTTP API. Default: that of this build. */
  readonly gateway?: string;
}

/** The programs of this version in a checkout or an installed package. */
export function programsIn(root: string): Required<Programs> {
  return {
    store: join(root, "store/dist/bin/rhea-store.js"),
    pd: join(root, "pd/dist/bin/rhea-pd.js"),
    rheactl: join(root, "cli/dist/bin/rheactl.js"),
    gateway: join(root, "gateway/dist/bin/rhea-gateway.js"),
  };
}

/**
 * The default for library callers. In a bundle only the file names are right, so a main passes its own
 * {@link programsIn}.
 */
export const BUILT_PROGRAMS = programsIn(fileURLToPath(new URL("../../../../", import.meta.url)));

export interface PlatformOptions {
  readonly layout: Layout;
  readonly state: OperatorState;
  /**
   * `default`: 7400 and upwards (2379 for etcd's API), with a free one where such a port is busy; `free`: any free
   * ones.
   */
  readonly ports: "default" | "free";
  readonly programs: Programs;
  /** Called with one line per event. */
  readonly onEvent: (line: string) => void;
  /** Called when a process ended. */
  readonly onEnd: () => void;
  /** Kills the processes if this one ends before `close()`. Default false. */
  readonly killOnExit?: boolean | "unless-adopted" | undefined;
  readonly tls?: LocalTls | undefined;
  readonly engine?: "memory" | undefined;
  /** Writes nothing, for inspection from another process. Default false. */
  readonly isReadOnly?: boolean;
}
