import type { Duplex } from "node:stream";

/** How to reach a cluster through its gateway. The files are read for each connection. */
export interface GatewayOptions {
  /** Such as `https://kv.example.com`. Plain `http` is only for a gateway on this machine. */
  readonly url: string;
  /** The user to act as: `NAME.NAMESPACE` of a RheaUser. An issuer's token needs it. */
  readonly user?: string | undefined;
  /** A file with an issuer's or a ServiceAccount's token. */
  readonly tokenFile?: string | undefined;
  /** The CAs that the gateway's certificate may be signed by. Default: those that Node trusts. */
  readonly caFile?: string | undefined;
  /** With `keyFile`, a certificate to log in with. */
  readonly certFile?: string | undefined;
  readonly keyFile?: string | undefined;
  /** Awaited before each connection, so that it can renew the files. */
  readonly refresh?: (() => Promise<void>) | undefined;
  /** Opens a connection to the gateway in place of TCP. TLS runs inside it. */
  readonly tunnel?: (() => Promise<Duplex>) | undefined;
}
