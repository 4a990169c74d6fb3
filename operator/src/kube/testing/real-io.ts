/** For tests that talk to a server, one of nock or one on a real socket. */
import { once } from "node:events";
import { Agent, createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import nock from "nock";
import type { KubeEndpoint } from "../endpoint.js";

// Importing nock intercepts every socket of the process, also those of other tests.
nock.restore();

/** Turns the event loop until `holds`; for I/O that is on its way. Throws when it never comes. */
export async function until(holds: () => boolean, what: string): Promise<void> {
  for (let turns = 0; turns < 200_000; turns += 1) {
    if (holds()) return;
    await new Promise(setImmediate);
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
    close: () => agent?.destroy(),
  };
}

/**
 * For each test of the calling suite: only nock and this machine answer, and nothing that nock was told outlasts the
 * test.
 */
export function useNock(): void {
  beforeEach(() => {
    nock.activate();
    nock.enableNetConnect("127.0.0.1");
  });
  afterEach(() => {
    nock.abortPendingRequests();
    nock.cleanAll();
    nock.restore();
  });
}

/** Runs a server while the calling suite does. Returns a function that gives its address. */
export function useServer(listener: RequestListener): () => string {
  const server = createServer(listener);
  before(() => once(server.listen(0, "127.0.0.1"), "listening"));
  after((done) => server.close(done).closeAllConnections());
  return () => `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}
