/** Dumps the state of a raft server's groups on a signal, as JRaft does. */
import type { RaftServer } from "../standalone/server/api.js";

/**
 * Writes `server.describe()` whenever the process gets the signal, until the returned function is called. Without this
 * listener, SIGUSR2 ends the process.
 *
 * @param write the output; default standard error.
 * @param signal default SIGUSR2.
 */
export function describeOnSignal(
  server: Pick<RaftServer, "describe">,
  write: (text: string) => void = (text) => void process.stderr.write(`${text}\n`),
  signal: NodeJS.Signals = "SIGUSR2",
): () => void {
  const describe = (): void => write(server.describe());
  process.on(signal, describe);
  return () => {
    process.off(signal, describe);
  };
}
