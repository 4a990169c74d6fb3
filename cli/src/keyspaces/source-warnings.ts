/** Warnings about etcd 3.4 and 3.5, which are given before a move changes anything. */
import { once } from "node:events";
import http, { type IncomingMessage } from "node:http";
import https from "node:https";
import { json } from "node:stream/consumers";
import type { Progress } from "../diagnostics.js";
import type { EtcdClient } from "./etcd-client.js";
import { identityCheck, type Endpoint } from "./etcd-endpoint.js";

const V2_TIMEOUT_MS = 3_000;
const KEYS_SHOWN = 10;

/** Call it after another call has found a live endpoint. Never fails. */
export async function warnOfV2(etcd: EtcdClient, progress: Progress): Promise<void> {
  // A port that serves only gRPC is no reason to stop the move.
  const keys = await topLevelV2Keys(etcd.endpoint).catch(() => undefined);
  if (keys === undefined) return;
  const names = keys.slice(0, KEYS_SHOWN).map((key) => JSON.stringify(key));
  if (keys.length > KEYS_SHOWN) names.push(`and ${keys.length - KEYS_SHOWN} more`);
  progress.warn(
    `etcd serves the v2 API${names.length > 0 ? `, with data under ${names.join(", ")}` : ""}: ` +
      "v2 keys are not copied and a cutover does not stop their writers, so move any v2 clients to v3 first",
  );
}

/** Undefined if the v2 API is off. Empty too if v2's own auth hides the keys. */
async function topLevelV2Keys(endpoint: Endpoint): Promise<string[] | undefined> {
  const { address, tls } = endpoint;
  const options = { agent: false, signal: AbortSignal.timeout(V2_TIMEOUT_MS) };
  const request =
    tls === undefined
      ? http.get(`http://${address}/v2/keys/`, options)
      : https.get(`https://${address}/v2/keys/`, { ...options, ...tls, ...identityCheck(endpoint) });
  // An error after the response's head also fails its body.
  request.on("error", () => undefined);
  try {
    const [response] = (await once(request, "response")) as [IncomingMessage];
    if (response.statusCode !== 200) return response.statusCode === 401 ? [] : undefined;
    const { node } = (await json(response)) as { node: { nodes?: { key: string }[] } };
    return (node.nodes ?? []).map(({ key }) => key).sort();
  } finally {
    request.destroy();
  }
}
