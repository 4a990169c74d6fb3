/** WebSockets to a Service, through the API server's proxy. */
import type { Duplex } from "node:stream";
import { text } from "node:stream/consumers";
import { RheaError } from "@rhea/common";
import { RESOURCES, objectPath, type KubeEndpoint, type ObjectKey } from "@rhea/operator/kube";

const OPEN_TIMEOUT_MS = 8_000;
const SHOWN_CHARACTERS = 500;

/**
 * Resolves with the bytes of the messages. The Service's name has the form `https:NAME:PORT`. Rejects with
 * PERMISSION_DENIED or UNAVAILABLE.
 */
export async function openServiceSocket(endpoint: KubeEndpoint, service: ObjectKey, path: string): Promise<Duplex> {
  const [{ WebSocket, createWebSocketStream }, { headers, agent }] = await Promise.all([
    import("ws"),
    endpoint.connect(),
  ]);
  const url = `${endpoint.server}${objectPath(RESOURCES.services, service, "proxy")}${path}`;
  const options = { headers: headers as Record<string, string>, agent, perMessageDeflate: false };
  const ws = new WebSocket(url, { ...options, handshakeTimeout: OPEN_TIMEOUT_MS });
  const what = `the API server's proxy to Service ${service.namespace ?? ""}/${service.name}`;
  return new Promise((resolve, reject) => {
    ws.on("error", (cause) => reject(new RheaError("UNAVAILABLE", `${what}: ${cause.message}`, { cause })));
    ws.once("open", () => resolve(createWebSocketStream(ws)));
    ws.once("unexpected-response", (_request, response) => {
      const code = [401, 403].includes(response.statusCode ?? 0) ? "PERMISSION_DENIED" : "UNAVAILABLE";
      const refusal = (body: string) =>
        new RheaError(code, `${what} answered ${response.statusCode ?? 0}: ${body.trim().slice(0, SHOWN_CHARACTERS)}`);
      void text(response)
        .then((body) => reject(refusal(body)), reject)
        .finally(() => ws.terminate());
    });
  });
}
