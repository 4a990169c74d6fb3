/** Starts servers for tests, which make their directories as they go. */
import { existsSync } from "node:fs";
import { initRaftServer, startRaftServer, type NodeRaftServerOptions, type RaftServer } from "../index.js";

/** Prepares a first member whose directories do not exist. An application must never do that by itself. */
export async function initAndStart(options: NodeRaftServerOptions): Promise<RaftServer> {
  const { join, dataDirectory, logDirectory = dataDirectory } = options;
  if (join !== true && ![dataDirectory, logDirectory].some((path) => existsSync(path))) await initRaftServer(options);
  return startRaftServer(options);
}
