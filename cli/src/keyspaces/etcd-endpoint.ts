/** Turns the flags that name an etcd API, such as `--from` and `--from-cert`, into connections. */
import { isIP } from "node:net";
import type { PeerCertificate } from "node:tls";
import { Client, credentials, type ChannelOptions, type Metadata } from "@grpc/grpc-js";
import { RheaError, splitAddress } from "@rhea/common";
import { checkServerIdentity } from "@rhea/rpc";
import type { CommandContext } from "../commands/context.js";
import { readFlagFile } from "./settings.js";

/** The contents of PEM files. */
export type Certificates = Readonly<Record<"ca" | "cert" | "key", Buffer | undefined>>;

export interface Credentials {
  readonly certificates: Certificates;
  readonly user: { readonly name: string; readonly password: string } | undefined;
}

export interface Endpoint {
  readonly flag: string;
  /** As the user wrote it. */
  readonly url: string;
  /** `host:port`. */
  readonly address: string;
  /** The name or IP address that the server's certificate must have. */
  readonly serverName: string;
  /** Undefined without TLS. */
  readonly tls: Certificates | undefined;
}

export type CredentialOptions<Side extends string> = {
  readonly [Flag in `${Side}${"Cacert" | "Cert" | "Key" | "User"}`]?: string;
};

export const identity = (bytes: Buffer): Buffer => bytes;

const invalid = (flag: string, url: string, why: string) =>
  new RheaError("INVALID_ARGUMENT", `${flag} ${JSON.stringify(url)}: ${why}`);

/** Reads `--SIDE-cacert`, `--SIDE-cert`, `--SIDE-key` and `--SIDE-user`. Throws INVALID_ARGUMENT. */
export function readCredentials(
  { cli }: CommandContext,
  side: "from" | "to",
  options: CredentialOptions<"from" | "to">,
): Credentials {
  const [ca, cert, key] = (["Cacert", "Cert", "Key"] as const).map((kind) => {
    const path = options[`${side}${kind}`];
    return path === undefined ? undefined : readFlagFile(cli.cwd, `--${side}-${kind.toLowerCase()}`, path);
  });
  if ((cert === undefined) !== (key === undefined))
    throw new RheaError("INVALID_ARGUMENT", `--${side}-cert and --${side}-key go together`);
  const [certificates, text] = [{ ca, cert, key }, options[`${side}User`]];
  if (text === undefined) return { certificates, user: undefined };
  const variable = `RHEA_${side.toUpperCase()}_PASSWORD`;
  const [, name = "", password = cli.env[variable]] = /^([^:]*)(?::(.*))?$/s.exec(text) ?? [];
  if (password !== undefined) return { certificates, user: { name, password } };
  throw new RheaError("INVALID_ARGUMENT", `--${side}-user ${name}: put the password in ${variable}`);
}

/** Parses URLs with commas between them. Throws INVALID_ARGUMENT. */
export function parseEndpoints(flag: string, urls: string, certificates: Certificates): Endpoint[] {
  const hasFiles = (certificates.ca ?? certificates.cert) !== undefined;
  return urls.split(",").map((url) => {
    const [, scheme, address] = /^(?:(https?):\/\/)?([^/\s]+:\d+)\/?$/.exec(url) ?? [];
    if (address === undefined) throw invalid(flag, url, "expected http://host:port or https://host:port");
    if (scheme === "http" && hasFiles) throw invalid(flag, url, "certificates are given, so use https://");
    const serverName = splitAddress(address).host;
    return { flag, url, address, serverName, tls: scheme === "https" || hasFiles ? certificates : undefined };
  });
}

/** The TLS option that checks the server's certificate for the endpoint's name. */
export function identityCheck({ serverName }: Endpoint) {
  return {
    checkServerIdentity: (_sent: string, certificate: PeerCertificate) => checkServerIdentity(serverName, certificate),
  };
}

/** Connects at the first call. Throws INVALID_ARGUMENT. */
export function grpcClientOf(endpoint: Endpoint, options: ChannelOptions): Client {
  const { flag, url, address, serverName, tls } = endpoint;
  if (tls === undefined) return new Client(address, credentials.createInsecure(), options);
  try {
    const security = credentials.createSsl(tls.ca, tls.key, tls.cert, identityCheck(endpoint));
    // The TLS server name (SNI) must not be an IP address, and grpc-js cannot omit it.
    const sni = isIP(serverName) === 0 ? serverName : "etcd.invalid";
    return new Client(address, security, { ...options, "grpc.ssl_target_name_override": sni });
  } catch (thrown) {
    throw invalid(flag, url, `the certificates cannot be used: ${RheaError.from(thrown).message}`);
  }
}

/** `deadline` is a Unix time in milliseconds. Rejects with gRPC's `ServiceError`. */
export function callUnary(
  client: Client,
  path: string,
  request: Buffer,
  metadata: Metadata,
  deadline: number,
): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    client.makeUnaryRequest(path, identity, identity, request, metadata, { deadline }, (error, value) =>
      error === null ? resolve(value ?? Buffer.alloc(0)) : reject(error),
    );
  });
}
