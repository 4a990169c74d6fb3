/** What the data of every release in `fixtures` hold, and how their cluster starts. */
import { fileURLToPath } from "node:url";
import { join } from "node:path";
import { launch } from "../harness/process.js";

export const FIXTURES = fileURLToPath(new URL("fixtures", import.meta.url));
export const WAIT_MS = 30_000;

/** They are written in two halves. The second is only in the raft log, as is all that follows it. */
export const ROWS = Array.from({ length: 200 }, (_, at) => ({ key: `k${1_000 + at}`, value: String(at).repeat(20) }));
export const SPLIT_KEY = "k1050";
/** The rows from this one on are deleted again. */
export const FIRST_DELETED = 180;
/** So many numbers are taken from the sequence, with each half. */
export const SEQUENCE = { key: "ids", step: 7 } as const;
/** In the releases that have keyspaces. */
export const KEYSPACE = { name: "orders", keys: 3, revision: 20 } as const;
/** In the releases that have history. One key is in each half, and had these values before that of its row. */
export const HISTORY = { keys: ["k1001", "k1101"], earlier: ["first", "second"] } as const;

/** Starts PD and one store on the directories in `folder`. */
export async function startCluster(programs: { readonly pd: string; readonly store: string }, folder: string) {
  const start = async (name: "pd" | "store", ...flags: string[]) => {
    const process = launch(programs[name], [
      ...["--name", name, "--data-dir", join(folder, name), "--cluster-id", "1"],
      ...["--address", "127.0.0.1:0", "--status-address", "127.0.0.1:0", ...flags],
    ]);
    const [, address = "", status = ""] = await process.says(/ready: .*address (\S+), status (\S+)/, WAIT_MS);
    return { process, address, status };
  };
  const pd = await start("pd", "--replicas", "1", "--initial-state", "new");
  const startStore = () => start("store", "--pd", pd.address);
  return { pd, store: await startStore(), startStore };
}
