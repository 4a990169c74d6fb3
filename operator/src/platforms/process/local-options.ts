/** The options of `startLocalCluster`, which runs a cluster as local processes. */
import type { plan } from "../../plan/index.js";
import type { ClusterSource } from "./cluster-source.js";
import type { CommandNames } from "./command-names.js";
import type { LocalStatus } from "./local-status.js";
import type { LocalTls } from "./local-tls.js";
import type { Relocation } from "./relocation.js";
import type { Programs } from "./platform-options.js";

export interface LocalClusterOptions {
  /** Holds the cluster's data, logs and settings. Created if absent. */
  readonly dataDir: string;
  /** A file, watched for changes, or a fixed cluster. */
  readonly source: ClusterSource;
  /** A file that a user has named, which the data directory remembers. */
  readonly namedFile?: string | undefined;
  /**
   * Why the data directory's path has changed: `moved` resumes the cluster, and `copied` makes it a separate one with a
   * new id. By default such a directory is refused.
   */
  readonly place?: Relocation | undefined;
  /** `default` (the default): 7400 and upwards, replaced where busy; `free`: any free ports. */
  readonly ports?: "default" | "free";
  /**
   * The first port, 1024 to 64000; overrides `ports`. The data directory remembers it. It moves the ports of a stopped
   * cluster, and is refused for one that runs with another base.
   */
  readonly portBase?: number | undefined;
  /**
   * Kills the servers if this process ends, in whatever way, before `stop()` or `detach()`. Default false: the next
   * operator adopts them. `unless-adopted` spares a cluster that was already running.
   */
  readonly killOnExit?: boolean | "unless-adopted";
  /** Whether to run the HTTP gateway. Default: none is started, and one that is running stays until `stop()`. */
  readonly gateway?: boolean | undefined;
  /** Runs the cluster with TLS and these users. The source must be a fixed cluster with the certificates' id. */
  readonly tls?: LocalTls | undefined;
  /** Overrides the engine of stores and PD members. For a directory that is deleted with the cluster. */
  readonly engine?: "memory" | undefined;
  /** The commands that messages suggest. Default: those of a checkout. */
  readonly commands?: CommandNames;
  /** Default: the built programs of this project. */
  readonly programs?: Programs;
  /** Called with one line per event. */
  readonly onEvent?: (line: string) => void;
  /** Called at least once per completed reconcile, even if the status has not changed. */
  readonly onStatus?: (status: LocalStatus) => void;
  /** Called when a RheaData is refused for a cause that waiting does not remove. It is still retried. */
  readonly onDataRefused?: (message: string) => void;
  /** The planner. Default: {@link plan}. */
  readonly decide?: typeof plan;
}
