/** For tests that talk to a server over real sockets. */
import { Agent } from "node:http";
import type { KubeEndpoint } from "../endpoint.js";

/** Lets the event loop turn once: promises that are due have run. */
function turn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

/** Turns the event loop until `holds`; for I/O that is on its way. Throws when it never comes. */
export async function until(holds: () => boolean, what: string): Promise<void> {
  for (let turns = 0; turns < 200_000; turns += 1) {
    if (holds()) return;
    await turn();
  }
  throw new Error(`never came: ${what}`);
}

/** An endpoint without kubeconfig. `tokens`: bearer tokens, the next one after each refresh. */
export function endpointAt(server: string, tokens: readonly string[] = ["t"]): KubeEndpoint {
  let used = 0;
  const agent = server.startsWith("http:") ? new Agent({ keepAlive: false }) : undefined;
  return {
    server,
    context: "test",
    namespace: "default",
    async connect(refresh = false) {
      if (refresh) used = Math.min(used + 1, tokens.length - 1);
      return { headers: { authorization: `Bearer ${tokens[used] ?? ""}` }, agent: agent as Agent };
    },
    config: () => Promise.reject(new Error("no kubeconfig in this test")),
    close: () => agent?.destroy(),
  };
}
