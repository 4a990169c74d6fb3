/** Single requests to a running server. */
import type { ClientRequest, IncomingMessage } from "node:http";
import { connect, type ConnectionOptions } from "node:tls";

/** The body of a page at `host:port`, whatever its HTTP status. */
export async function pageOf(address: string, path: string): Promise<string> {
  return (await fetch(`http://${address}${path}`)).text();
}

export async function metricsOf(address: string, token?: string): Promise<string> {
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
  return (await fetch(`http://${address}/metrics`, { headers })).text();
}

/** Sends a request, and resolves with the response before its body is read. */
export function responseTo(request: ClientRequest, body?: string): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => request.once("response", resolve).on("error", reject).end(body));
}

/** The serial number of the certificate that a server shows to a new connection. */
export function servedSerial(server: ConnectionOptions): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect({ ...server, rejectUnauthorized: false, ALPNProtocols: ["h2"] }, () => {
      resolve(socket.getPeerCertificate().serialNumber);
      socket.destroy();
    });
    socket.on("error", reject);
  });
}
