/** Finds the URL of the Service or load balancer through which a client has reached a store. */
import { MAX_HOST_LENGTH } from "../call.js";

const HOST_AND_PORT = /^([\w.-]+|\[[\da-f:.]+\])(?::([1-9]\d{0,4}))?$/;
const MAX_PORT = 65_535;

const withLocalhost = (url: string): string => url.replace(/\/\/(?:127\.0\.0\.1|\[::1\]):/, "//localhost:");

/**
 * Returns "" if the client has dialed the store itself, or if `host` is no address. The header needs no trust, because
 * the URL goes back only to the client that sent it.
 *
 * @param host the request's `:authority` or `Host`
 * @param ownUrl the store's URL for the port that has the connection
 */
export function dialedUrlOf(host: string, ownUrl: string): string {
  const [, scheme, ownPort] = /^(https?):.*:(\d+)$/.exec(ownUrl) ?? [];
  // A gRPC client may send only the TLS server name. A Service keeps the port, and TLS refuses a wrong server.
  const [, name, port = scheme === "https" ? ownPort : undefined] = HOST_AND_PORT.exec(host.toLowerCase()) ?? [];
  if (scheme === undefined || name === undefined || port === undefined) return "";
  if (host.length > MAX_HOST_LENGTH || Number(port) > MAX_PORT) return "";
  const url = `${scheme}://${name}:${port}`;
  return withLocalhost(url) === withLocalhost(ownUrl.toLowerCase()) ? "" : url;
}
